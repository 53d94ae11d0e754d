// Does your shop sell more tickets than it has seats, or count a repeated purchase twice?
// This buys every seat. Run it against a test copy of your shop, and reset that before each run.
//
//   loadtest race http://127.0.0.1:3000/buy --seats 10 --script own-shop.js
//   k6 run own-shop.js -e URL=http://127.0.0.1:3000/buy -e SEATS=10
//
// docs/race.md explains the flags, the variables and the results.
/* eslint no-unused-vars: off -- the imports are for your steps */
import http from 'k6/http';
import { race, show, SEATS } from './race/run.js';

/** @type {import('./race/buyer.js').Shop} Each step is optional: remove the slashes of those that you need. */
const shop = {
  // Runs once, before the first buyer.
  // reset() { http.post('http://127.0.0.1:3000/reset', JSON.stringify({ seats: SEATS })); },

  // Runs before each purchase, and may change its method, url, body and headers. Each buyer has its own cookies.
  // prepare(buyer, purchase) {
  //   const login = buyer.post('/login', { user: `buyer-${buyer.number}` });
  //   if (login.status !== 200) throw new Error(`the login got ${show(login)}`);
  //   purchase.headers.authorization = `Bearer ${login.json('token')}`;
  //   const cart = buyer.post('/cart', { product: '1' }, { tags: { together: 'cart' } }); // tag a step that takes the seat
  //   if (cart.status !== 200) return cart; // the shop has refused this buyer
  // },

  // Recognises a sale by its answer, after all redirects.
  // isSale(res) { return res.url.includes('/thank-you'); },

  // Returns the number of tickets in the shop's own records, as --count does.
  // countTickets() { return http.get('http://127.0.0.1:3000/tickets').json('sold'); },
};

export const { options, setup, rush, teardown, handleSummary } = race(shop);
