// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;
// en: Lets the judge control the clock, so that a sleep takes no time.
// es: Deja que el juez controle el reloj, para que un sleep no tarde nada.
#[allow(unused_imports)]
use shop::std;

fn main() {
    let events = shop::events();
    for event in &events {
        shop::lock(event);
    }

    let seats: Vec<i64> = events.iter().map(|event| shop::read(event, &[]).seats).collect();
    if seats.iter().all(|&left| left > 0) {
        for (event, left) in events.iter().zip(seats) {
            shop::write(event, left - 1, &[]);
        }
    }

    for event in &events {
        shop::unlock(event);
    }
}
