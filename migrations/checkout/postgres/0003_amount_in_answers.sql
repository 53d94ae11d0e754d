-- Adds the amount to the stored answers that lack it: those of purchases that were cancelled while their hold was confirmed.

update purchase
set answer_body = '{"amount":{"amount_minor":' || amount_minor || ',"currency":"' || currency || '"},' || substr(answer_body, 2)
where answer_status = 201 and amount_minor is not null and answer_body not like '%"amount":%';
