// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: The shop refuses a write with an old token.
    // en: Then begin again, with a new token.
    // es: La tienda rechaza una escritura con un token antiguo.
    // es: Entonces se repite con un token nuevo.
    // en: Do not copy this yet: the token alone is not enough,
    // en: as the next exercise shows.
    // es: Aún no lo copies: con el token no basta,
    // es: como muestra el siguiente ejercicio.
    let mut done = false;
    while !done {
        let token = shop::lock("gala");
        let stock = shop::read("gala", &[]);
        let checks = [shop::Token(token)];
        done = stock.seats == 0 || shop::write("gala", stock.seats - 1, &checks);
        shop::unlock("gala");
    }
}
