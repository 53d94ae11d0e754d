// The talk in English. `beats/index.js` explains the fields. A line has room for about 52 letters.

const LATE_WRITE = ["Yes, it is refused", "No, the seat is sold twice"];

/** @type {import("../beats/index.js").Script} */
export default {
  "opening": {
    entry: "",
    question: "Last Ticket: who gets it, and who pays?",
    minutes: 0,
    frames: [
      {
        line: "See a real ticket shop sell its seats twice, and what prevents it.",
        notes:
          "Ana and Ben click “Buy” on the last ticket at the same moment. Nothing is acted: a real shop runs behind this page. The race shows in a few seconds what goes wrong, and the tour explains it. Press → or Space for each step of the tour, and ← to go back.",
      },
    ],
  },
  "purchase": {
    entry: "Take the ten-minute tour",
    question: "What happens when Ana clicks “Buy”?",
    minutes: 2,
    frames: [
      {
        line: "Three services share the work.",
        key: "Let Ana buy",
        notes:
          "Checkout takes the order, inventory counts the seats, and billing charges the card. Each service runs several times, and we call each copy an instance. The instances of a service share one database. We do not use the gold locks yet.",
      },
      {
        line: "With one buyer at a time, every shop works.",
        notes:
          "Checkout asked inventory to hold a seat, and billing to charge the card. Then an audit compared all databases, and found one ticket and one charge. Most tests check only this case.",
      },
    ],
  },
  "guess": {
    entry: "Add 99 buyers",
    question: "No lock. How many tickets will be sold?",
    minutes: 1,
    frames: [
      {
        line: "Make your guess.",
        poll: "100 buyers, 10 seats, no lock. How many tickets will be sold?",
        options: ["10 at most", "11 to 20", "Over 20"],
        notes:
          "The code looks right. It reads how many seats are free. If there is one, it writes one less and gives out a ticket. Now 100 buyers click at the same moment.",
      },
    ],
  },
  "oversold": {
    entry: "Send the buyers",
    question: "How many tickets were sold?",
    minutes: 2,
    frames: [
      {
        line: "100 buyers want 10 seats.",
        key: "Send the buyers",
        notes:
          "These are 100 real purchases, all sent at the same moment. No artificial delay helps them to collide.",
      },
      {
        line: "More tickets than seats: this is a race condition.",
        key: "Turn the lock on",
        meanwhile: "The same buyers come again.",
        notes:
          "Each red figure has paid for a seat that another buyer also has, while other seats may stay empty. Each checkout instance let up to 32 of these buyers race at once. It is called a race because the result depends on which request is faster. Next we add a lock: only its holder may take a seat.",
      },
      {
        line: "Same code, but the lock makes buyers take turns.",
        notes:
          "With the lock, buyers take turns to read and write the seats. Their payments still overlap. Ten get a ticket, and the others are told “sold out”, which needs no lock. But what exactly went wrong without the lock?",
      },
    ],
  },
  "race": {
    entry: "Slow it down",
    question: "What if two requests overlap?",
    minutes: 3,
    frames: [
      {
        line: "One seat, two buyers, no lock.",
        key: "Let Ana read",
        notes:
          "We send two real requests, and stop them inside inventory after each step. Time runs downward. The middle shows the database row that counts the free seats.",
      },
      {
        line: "Ana sees a free seat.",
        key: "Let Ben read",
        notes:
          "Ana's request has read that one seat is free, and remembers this number. It has not written anything yet.",
      },
      {
        line: "Ben sees the same free seat.",
        key: "Let Ben buy",
        notes:
          "A read changes nothing, so Ben reads the same number. Both requests now decide that they may buy.",
      },
      {
        line: "Will the database stop Ana’s write?",
        key: "Run Ana’s write",
        options: LATE_WRITE,
        notes:
          "Ben has bought the seat. What Ana has read is now out of date, and her request does not know that. The dashed box shows the statement that she is about to run.",
      },
      {
        line: "Ana’s write replaced Ben’s: this is a lost update.",
        notes:
          "Ana's statement did not check what she had read, so the database accepted it. The row says “0 free” and looks right, but there are two tickets. Between a read and a write, the truth can change.",
      },
    ],
  },
  "room": {
    entry: "Your turn",
    question: "Can this room break it?",
    minutes: 3,
    frames: [
      {
        line: "There is one seat. Get your phones ready.",
        key: "Open the sale",
        notes:
          "Now you are the buyers. Fingers are slower than programs, so each purchase waits two seconds between its read and its write. This part needs at least two phones.",
      },
      {
        line: "No lock. Three, two, one: buy!",
        key: "Count the tickets",
        notes:
          "Wait until every phone shows the button, then count down and tap together. Each phone that reads before the first one has written will see a free seat.",
      },
      {
        line: "You sold one seat more than once.",
        key: "Turn the lock on",
        notes:
          "Hold up your phone if it is red: you all have the same seat. We try again with the same two seconds, and with the lock.",
      },
      {
        line: "With the lock. Three, two, one: buy!",
        key: "Count the tickets",
        notes: "Tap together again. This time the purchases wait in a queue.",
      },
      {
        line: "With the lock, one seat has one buyer.",
        notes:
          "The first purchase held the lock from its read to its write. Once the seat was gone, the others stopped waiting for the lock, and paid nothing.",
      },
    ],
  },
  "mutex": {
    entry: "Try a mutex",
    question: "Does a mutex help?",
    minutes: 2,
    frames: [
      {
        line: "Will a mutex stop at 10 tickets?",
        key: "Send 100 buyers",
        options: ["Yes, 10 at most", "No, more than 10"],
        notes:
          "A mutex is the lock that comes with your programming language. It lives in the memory of one instance. We put it around the read and the write, and send 100 buyers for 10 seats again.",
      },
      {
        line: "Each instance has its own mutex.",
        notes:
          "Each mutex lets one buyer in, so with two instances, two buyers are inside at the same time. This code is correct on a laptop, and fails when you start a second instance. A lock helps only if all instances use the same one. That is called a distributed lock.",
      },
    ],
  },
  "transaction": {
    entry: "Try a transaction",
    question: "Is a transaction enough?",
    minutes: 2,
    frames: [
      {
        line: "No lock, but each buyer has a transaction.",
        key: "Repeat the race",
        notes:
          "A transaction joins the statements between “begin” and “commit”: the database saves all of them or none. Its isolation level says how well it is protected from other transactions. We put the same read and write into one, at PostgreSQL's default level, “read committed”.",
      },
      {
        line: "Will the transaction stop Ana’s write?",
        key: "Run Ana’s write",
        options: LATE_WRITE,
        notes:
          "Ana has begun her transaction, and has read that one seat is free. Her transaction is still open, but Ben did not have to wait. He has bought the seat, and has committed.",
      },
      {
        line: "By default, a transaction does not stop the race.",
        key: "Use “serializable”",
        meanwhile: "The same steps run again, at the strictest level…",
        notes:
          "Both transactions have committed without an error. A plain read locks nothing, and this level does not check whether a read is still true. Now we change only the level to the strictest one, “serializable”.",
      },
      {
        line: "“Serializable” refuses her write, and she retries.",
        key: "Compare the levels",
        notes:
          "PostgreSQL has noticed that the row changed after Ana's read, and has ended her transaction with the error 40001. Your code must then run the whole transaction again. Ana's request did so, and found no free seat.",
      },
      {
        line: "Not by default. Only “serializable” stops all three.",
        notes:
          "A transaction saves all its writes or none. Whether it stops a race depends on its isolation level, and PostgreSQL's default stops none of these. Use “serializable” and retry, or read the counter with “select … for update”. SQLite can refuse the second writer, so a test on a laptop can hide the bug.",
      },
    ],
  },
  "statement": {
    entry: "Try another way",
    question: "Is one statement enough?",
    minutes: 2,
    frames: [
      {
        line: "No lock, but the write has a condition.",
        key: "Repeat the race",
        notes:
          "The single statement in that table failed, because it counted other rows. This one checks the row that it changes: subtract one seat, but only if one is still free. Ana reads first, and then Ben buys.",
      },
      {
        line: "Will the database stop Ana’s write now?",
        key: "Run Ana’s write",
        options: LATE_WRITE,
        notes:
          "Again Ben has the seat, and what Ana has read is out of date. Look at the end of her statement.",
      },
      {
        line: "Yes, if its condition is on the row that it changes.",
        notes:
          "Writes to one row take turns, so the database checks and subtracts in one step. Such a write is called atomic, and you need no lock of your own. A unique constraint on the seat number is just as safe. A condition that counts other rows is not: two buyers can both count zero tickets.",
      },
    ],
  },
  "double-click": {
    entry: "Follow the money",
    question: "What if Ana clicks twice?",
    minutes: 2,
    frames: [
      {
        line: "16 buyers click twice. Does each pay once?",
        key: "Send the clicks",
        poll: "No lock. 16 buyers click twice. Does each pay once?",
        options: ["Yes, each pays once", "No, some pay twice"],
        notes:
          "Both clicks of a buyer carry the same random number, the purchase key. Checkout reads whether it knows this key, and saves a new purchase only if it does not. The cards show what the bank has charged.",
      },
      {
        line: "Both clicks read: “this purchase is new”.",
        key: "Turn the lock on",
        notes:
          "On each red card, the second click read before the first had written. So two clicks became two purchases. Now checkout takes a lock on the purchase key first.",
      },
      {
        line: "One key stops it, with a lock or a unique constraint.",
        notes:
          "It is the same race as for the seats, but this lock is named after the purchase key. The second click waits for it, and then finds the first purchase. With a new key for each click, Ana would pay twice under any lock. With a unique constraint on the key, the database refuses the second purchase, and you need no lock.",
      },
    ],
  },
  "paused": {
    entry: "Test the lock",
    question: "Is the lock enough?",
    minutes: 3,
    frames: [
      {
        line: "One seat, two buyers, and the lock.",
        key: "Send Ana and Ben",
        notes:
          "Few shops need a distributed lock: for example, those whose work is too long to keep a transaction open. Here we rely on the lock alone. A crashed holder must not block the others, so the lock expires after a few seconds without a sign of life.",
      },
      {
        line: "Ana holds the lock, and Ben waits.",
        key: "Pause Ana",
        meanwhile: "Ana is paused, and sends no sign of life…",
        notes:
          "So far the lock works. But any process can be paused, for example by garbage collection or by a busy machine. From outside, a long pause looks like a crash.",
      },
      {
        line: "Ana wakes up. Will anything stop her write?",
        key: "Run Ana’s write",
        options: LATE_WRITE,
        notes:
          "Ana's lock has expired. Ben got the lock, and bought the seat. Ana's request continues exactly where it stopped, and believes that it still has the lock.",
      },
      {
        line: "A lock can expire, and its holder does not notice.",
        notes:
          "The seat is sold twice, although both buyers took the lock. Checking the lock just before the write would not help, because the pause can come after that check. Only the database can refuse the late write.",
      },
    ],
  },
  "token": {
    entry: "Add a number",
    question: "Does a number help?",
    minutes: 4,
    frames: [
      {
        line: "Each grant of the lock has a number.",
        key: "Pause Ana again",
        meanwhile: "Ana is paused until her lock expires…",
        notes:
          "Each time the lock is granted, it comes with a higher number. To save time, an instance may hand the seat lock to its next buyers, who then share that number. Now each write carries this number, and the row remembers the highest one that it has seen.",
      },
      {
        line: "Will the database stop Ana’s write?",
        key: "Run Ana’s write",
        options: LATE_WRITE,
        notes:
          "Ben has bought the seat, and his number is now in the row. Ana wakes up with her older number.",
      },
      {
        line: "Her number is too old. It is called a fencing token.",
        key: "Swap the order",
        meanwhile: "Ana is paused until her lock expires…",
        notes:
          "The database refuses a write whose token is older than that of the row. But what if Ana wakes up a little earlier, after Ben's read and before his write?",
      },
      {
        question: "And if the late write comes first?",
        line: "Ana wrote first. Will anything stop Ben’s write?",
        key: "Run Ben’s write",
        options: LATE_WRITE,
        notes:
          "The row had not seen Ben's token yet, so it accepted Ana's write. Ben holds the lock and has the newest token. But now it is his read that is out of date.",
      },
      {
        question: "And if the late write comes first?",
        line: "A version check stops it: this is optimistic locking.",
        notes:
          "Each write raises the row's version by one. Ben's write demands the version that he has read, so it is refused. For the seats, the version alone would stop both orders. Then why a token? It helps where a write can check nothing else. We use one for new purchases and payments, but a unique index would be enough.",
      },
    ],
  },
  "leader": {
    entry: "Look inside",
    question: "What if the lock’s leader is cut off?",
    minutes: 3,
    frames: [
      {
        line: "A cluster of three members keeps the lock.",
        key: "Let Ana buy",
        notes:
          "If one server kept the lock, its crash would stop the shop. So three servers keep it, the members of the lock cluster. They elect a leader. The leader writes each change into a list, the log, and the other two copy it.",
      },
      {
        line: "We cut the leader off. Will Ben get a ticket?",
        key: "Cut the network",
        meanwhile: "Ben asks for the lock…",
        options: ["Yes, he gets one", "No, the shop stops"],
        notes:
          "Ana has bought one of two seats, and all three logs have her turn with the lock. Now we cut the leader's connection to the other members, just when Ben wants the second seat.",
      },
      {
        line: "The other two elect a leader. Ben has his ticket.",
        key: "Reconnect",
        notes:
          "The old leader can still write into its own log, but one copy does not count. The other two are a majority, called a quorum, so they continue. There cannot be two majorities, so two leaders cannot both give out the lock.",
      },
      {
        line: "In Raft, an entry needs a quorum: two of three.",
        notes:
          "The old leader has dropped the entry that only it had, which never counted. This way to agree on one log is called Raft. Why not Redis? In lab 4, with the links intact, both keep Ana's lock when their leader fails. With the links cut, Redis grants her the lock and then loses it, while Raft refuses to grant it. Raft gives up availability for safety.",
      },
    ],
  },
  "lost-reply": {
    entry: "Lose a reply",
    question: "What if the bank’s reply is lost?",
    minutes: 2,
    frames: [
      {
        line: "All locks are on. How often will Ana pay?",
        key: "Lose the reply",
        poll: "The bank’s reply is lost. The shop tries again with a new payment key. How often will Ana pay?",
        options: ["Once", "Twice"],
        notes:
          "Ana clicks once. The bank charges her card, but its reply is lost, so billing must try again. Each call to the bank carries a number, the payment key. First, billing makes a new payment key for each call.",
      },
      {
        line: "To the bank, a new key is a new payment.",
        key: "Keep the key",
        notes:
          "Ana paid twice, although there was no race: one call came after the other. Without a reply, billing cannot know whether the first call worked. Only the bank knows that. The payment lock does not even cover this call: billing releases it first.",
      },
      {
        line: "No lock helps. Retry with the same idempotency key.",
        notes:
          "The bank recognizes the payment key, and repeats its response without a second charge. A key that makes a retry safe like this is an idempotency key. The purchase key does the same between Ana and the shop.",
      },
    ],
  },
  "closing": {
    entry: "Sum it up",
    question: "How do you protect a write?",
    minutes: 1,
    frames: [
      {
        line: "Sell it once, charge it once.",
        key: "Try it yourself",
        list: [
          [
            "Always: constraints, a condition, a key",
            "Update relative to the stored value, with the condition on that row.",
            "Send the same key with each retry. Most shops need no more.",
          ],
          [
            "Add a row lock, or “serializable”",
            "Do this if you must read before you decide.",
            "A row lock is “select … for update”. “Serializable” needs a retry.",
          ],
          [
            "Few shops add a distributed lock",
            "Only if work is too long for a transaction, or programs share no database.",
            "A lock can expire, so writes still need a check, such as a version check.",
          ],
        ],
        notes:
          "Every shop needs number 1, and one with a database and a payment API needs no distributed lock. A token can replace the version check only if each request has its own, and stores it in the row before it reads. No lock makes writes in two places atomic. Use a saga: steps that can be undone, as in docs/sql-shop.md.",
      },
      {
        question: "Where to go next",
        line: "Use the command for cargo, or the one for Docker.",
        list: [
          ["Choose the order yourself", "In “Explore”, you decide whether Ana or Ben takes the next step."],
          ["Fix a race in your own language", "The workshop has short labs and seven exercises."],
          ["Test your own shop", "The load test sends concurrent buyers, and counts the tickets."],
        ],
        notes:
          "All that you have seen runs on one computer. Type the commands in a second terminal, in the folder of the project. For a single lab, run “cargo run -- lab 1”, or read docs/your-service.md to test your shop.",
      },
    ],
  },
};
