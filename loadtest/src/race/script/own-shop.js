// The steps that `loadtest race` needs for your shop, such as a login. It runs only with that command, which
// supplies the module ./race/run.js:
//
//   loadtest race http://127.0.0.1:3000/buy --seats 10 --script own-shop.js
//
// __ENV has URL, SEATS and the variables of -e. docs/your-service.md has a complete example.
/* eslint no-unused-vars: off -- the imports are for your steps */
import http from 'k6/http';
import { race, show, SEATS } from './race/run.js';

/**
 * Each step is optional: uncomment the ones you need.
 * @type {import('./race/run.js').Shop}
 */
const shop = {
  // Runs before the first buyer of each round.
  // reset() { http.post('http://127.0.0.1:3000/reset', JSON.stringify({ seats: SEATS })); },

  // Runs before each purchase, and may change its method, url, body and headers. Each buyer has its own
  // cookies. A buyer has a number, a seat, a quantity and a key, and the functions get(path),
  // post(path, body), request(method, path, body) and cookie(name). A body that is an object is sent as a
  // form. If a step does not work, throw an error: the run then cannot pass. Buyers wait up to 2 minutes for
  // each other, and a step may take 5 minutes.
  // prepare(buyer, purchase) {
  //   const login = buyer.post('/login', { user: `buyer-${buyer.number}` });
  //   if (login.status !== 200) throw new Error(`the login got ${show(login)}`);
  //   purchase.headers.authorization = `Bearer ${login.json('token')}`;
  //   // tag a step that takes the seat
  //   const cart = buyer.post('/cart', { product: '1' }, { tags: { together: 'cart' } });
  //   if (cart.status !== 200) return cart; // the shop rejected this buyer
  // },

  // Must be true if prepare() uses buyer.seat.
  // hasNamedSeats: true,

  // Must be true if prepare() uses buyer.quantity. Some buyers then want two seats.
  // hasCarts: true,

  // Recognises a sale by its response, after all redirects.
  // isSale(res) { return res.url.includes('/thank-you'); },

  // Runs once for each order, and returns the requests that confirm it, as --confirm does. `sale` is the
  // purchase's response. A request is 'METHOD URL [BODY]', or { method, url, body, headers }.
  // confirm(buyer, sale) {
  //   http.post(`http://127.0.0.1:4000/payments/${sale.json('payment')}/pay`); // the buyer pays at the stub
  //   return [`POST /webhook {"order": "{sale.id}"}`, 'GET /thanks/{sale.id}'];
  // },

  // Returns the request that cancels an order, as --cancel does.
  // cancel(buyer, sale) { return `POST /orders/${sale.json('id')}/cancel`; },

  // Returns the number of tickets in the shop's own records, as --count does.
  // countTickets() { return http.get('http://127.0.0.1:3000/tickets').json('sold'); },

  // Returns the number of payments that were taken and not returned, as --charges does.
  // countCharges() { return http.get('http://127.0.0.1:3000/payments').json('kept'); },
};

race(shop);
