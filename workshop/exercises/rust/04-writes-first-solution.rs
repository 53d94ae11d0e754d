// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: The shop refuses the write if the version has changed since the read.
    // es: La tienda rechaza la escritura si la versión cambió desde la lectura.
    // en: Real code must also limit its retries,
    // en: and give each purchase an idempotency key.
    // es: El código real debe además limitar los reintentos y dar
    // es: a cada compra una clave de idempotencia.
    let mut done = false;
    while !done {
        let token = shop::lock("gala");
        let stock = shop::read("gala", &[]);
        let checks = [shop::Token(token), shop::Version(stock.version)];
        done = stock.seats == 0 || shop::write("gala", stock.seats - 1, &checks);
        shop::unlock("gala");
    }
}
