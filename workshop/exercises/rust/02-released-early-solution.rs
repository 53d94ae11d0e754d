// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: One lock covers the read, the decision and the write.
    // es: Un solo bloqueo cubre la lectura, la decisión y la escritura.
    // en: Real code must also check each write,
    // en: because a lock can expire: see docs/repair.md.
    // es: El código real debe además controlar cada escritura:
    // es: el bloqueo puede caducar (docs/repair.md).
    shop::lock("gala");
    let stock = shop::read("gala", &[]);
    if stock.seats > 0 {
        shop::write("gala", stock.seats - 1, &[]);
    }
    shop::unlock("gala");
}
