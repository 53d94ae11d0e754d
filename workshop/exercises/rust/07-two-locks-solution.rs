// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: All buyers lock in the same order,
    // en: so they cannot wait for each other in a circle.
    // es: Todos bloquean en el mismo orden, así que no pueden esperarse en círculo.
    // en: Real code needs checked writes in one transaction:
    // en: here, a crash can sell half a cart.
    // es: El código real controla y escribe en una transacción:
    // es: aquí, una caída puede vender medio carrito.
    let mut events = shop::events();
    events.sort();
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
