//! en: The calls of the shop. You do not need to change this file.
//! es: Las llamadas de la tienda. No necesitas cambiar este archivo.
#![allow(dead_code)]

use ::std::io::{Read, Write};
use ::std::net::TcpStream;
use ::std::sync::Mutex;
use ::std::thread::{self, ThreadId};
use ::std::time::{Duration, Instant};

pub use self::With::{Tickets, Token, Version};

// en: Makes cargo compile again when an older file, such as a backup, replaces your program.
// es: Hace que cargo compile otra vez si un archivo más antiguo, como un respaldo, reemplaza tu programa.
const _: Option<&str> = option_env!("SOURCES_STAMP");

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Stock {
    pub seats: i64,
    pub version: i64,
}

/// en: What a read or a write can send. Example: `&[shop::Token(token), shop::Version(stock.version)]`.
/// es: Lo que puede enviar una lectura o escritura. Ejemplo: `&[shop::Token(token), shop::Version(stock.version)]`.
#[derive(Clone, Copy, Debug)]
pub enum With {
    Token(i64),
    Version(i64),
    Tickets(i64),
}

pub fn buyer() -> String {
    variable("BUYER")
}

pub fn purchase() -> String {
    variable("PURCHASE")
}

pub fn events() -> Vec<String> {
    variable("EVENTS").split(' ').map(String::from).collect()
}

/// en: Reads the stock. With a token, the shop refuses writes with a lower token from now on.
/// es: Lee el inventario. Con un token, la tienda rechaza desde ahora las escrituras con un token menor.
#[track_caller]
pub fn read(event: &str, with: &[With]) -> Stock {
    let reply = call("GET", &stock_path(event, with));
    Stock { seats: number(&reply, "seats").expect(&reply), version: number(&reply, "version").expect(&reply) }
}

/// en: Stores the number of free seats and sells one ticket. Returns whether the shop accepted the write.
/// en: It refuses a token that is lower than one it has seen, and a version that is not the current one.
/// es: Guarda el número de asientos libres y vende un boleto. Devuelve si la tienda aceptó la escritura.
/// es: Rechaza un token menor que otro que ya vio, y una versión que no es la actual.
#[track_caller]
pub fn write(event: &str, seats: i64, with: &[With]) -> bool {
    call("POST", &format!("{}&seats={seats}", stock_path(event, with))).contains("true")
}

/// en: Waits for the lock, and returns its fencing token.
/// es: Espera el bloqueo y devuelve su fencing token.
#[track_caller]
pub fn lock(name: &str) -> i64 {
    let reply = call("POST", &format!("lock?name={}", encode(name)));
    number(&reply, "token").expect(&reply)
}

/// en: Returns the token, or None if the lock is busy.
/// es: Devuelve el token, o None si el bloqueo está ocupado.
#[track_caller]
pub fn try_lock(name: &str) -> Option<i64> {
    number(&call("POST", &format!("lock?wait=false&name={}", encode(name))), "token")
}

/// en: Returns whether this copy holds the lock at this moment.
/// es: Devuelve si esta copia tiene el bloqueo en este momento.
#[track_caller]
pub fn holds(name: &str) -> bool {
    call("GET", &format!("lock?name={}", encode(name))).contains("true")
}

/// en: Releases the lock. Does nothing if it has expired.
/// es: Libera el bloqueo. No hace nada si ya caducó.
#[track_caller]
pub fn unlock(name: &str) {
    call("POST", &format!("unlock?name={}", encode(name)));
}

/// en: Returns whether a payment is recorded for this purchase.
/// es: Devuelve si hay un pago registrado para esta compra.
pub fn is_paid() -> bool {
    call("GET", "payment").contains("true")
}

/// en: Records the payment, and returns whether the record is new.
/// es: Registra el pago y devuelve si el registro es nuevo.
pub fn record_payment() -> bool {
    call("POST", "payment").contains("true")
}

/// en: Charges the card, but only once for each key. Returns whether a reply came.
/// en: Without a reply, the card may or may not be charged.
/// es: Cobra a la tarjeta, pero solo una vez por clave. Devuelve si llegó una respuesta.
/// es: Sin respuesta, puede que se haya cobrado o puede que no.
#[track_caller]
pub fn charge(key: Option<&str>) -> bool {
    let query = key.map(|key| format!("?key={}", encode(key))).unwrap_or_default();
    call("POST", &format!("charge{query}")).contains("true")
}

/// en: Sends one HTTP request, and returns the JSON object of the reply.
/// es: Envía una petición HTTP y devuelve el objeto JSON de la respuesta.
#[track_caller]
pub fn call(method: &str, path: &str) -> String {
    let paused_ms = clock(|clock| clock.replied_at).map_or(0, |at| at.elapsed().as_millis());
    let url = variable("SHOP_URL");
    let (address, base) = url.trim_start_matches("http://").split_once('/').expect(&url);
    let mut connection = TcpStream::connect(address).expect(&url);
    let slept = clock(|clock| clock.slept).map(|slept| format!("Slept-Ms: {}\r\n", slept.as_millis()));
    // en: The judge shows this line of your program if the call is wrong.
    // es: El juez muestra esta línea de tu programa si la llamada es incorrecta.
    let caller = ::std::panic::Location::caller();
    let caller = format!("Called-At: {}:{}", caller.file(), caller.line());
    let headers = format!("{caller}\r\nPaused-Ms: {paused_ms}\r\n{}", slept.unwrap_or_default());
    connection
        .write_all(format!("{method} /{base}/{path} HTTP/1.0\r\n{headers}\r\n").as_bytes())
        .expect(&url);
    let mut reply = String::new();
    connection.read_to_string(&mut reply).expect(&url);
    let elapsed_ms = reply.lines().find_map(|line| line.strip_prefix("elapsed-ms: ")?.parse().ok());
    clock(|clock| clock.elapsed += Duration::from_millis(elapsed_ms.unwrap_or(0)));
    clock(|clock| (clock.thread, clock.replied_at) = (Some(thread::current().id()), Some(Instant::now())));
    reply.split_once("\r\n\r\n").expect(&reply).1.to_string()
}

fn stock_path(event: &str, with: &[With]) -> String {
    with.iter().fold(format!("stock?event={}", encode(event)), |path, with| match with {
        Token(token) => format!("{path}&token={token}"),
        Version(version) => format!("{path}&version={version}"),
        Tickets(tickets) => format!("{path}&tickets={tickets}"),
    })
}

fn number(json: &str, field: &str) -> Option<i64> {
    json.split_once(&format!("\"{field}\":"))?.1.split([',', '}']).next()?.parse().ok()
}

fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn variable(name: &str) -> String {
    std::env::var(name).expect("Run it with / Ejecútalo con: last-ticket exercise N -- cargo run -q --bin …")
}

// en: The rest of this file is the judge's clock. Replies and sleeps move it forward at once.
// es: El resto de este archivo es el reloj del juez. Las respuestas y los sleep lo adelantan al instante.
struct Clock {
    elapsed: Duration,
    replied_at: Option<Instant>,
    /// en: None until the program uses this clock.
    /// es: None hasta que el programa usa este reloj.
    slept: Option<Duration>,
    /// en: The thread that calls the shop. Another thread, such as a watchdog, sleeps in real time.
    /// es: El hilo que llama a la tienda. Otro hilo, como uno que vigila el programa, duerme en tiempo real.
    thread: Option<ThreadId>,
}

fn clock<T>(work: impl FnOnce(&mut Clock) -> T) -> T {
    static CLOCK: Mutex<Clock> =
        Mutex::new(Clock { elapsed: Duration::ZERO, replied_at: None, slept: None, thread: None });
    work(&mut CLOCK.lock().expect("no work panics"))
}

// en: Each reading takes a millisecond, so that a loop which only watches the clock ends.
// es: Cada lectura tarda un milisegundo, para que termine un bucle que solo mira el reloj.
fn read_clock() -> Duration {
    let start = Duration::from_millis(variable("SHOP_CLOCK_MS").parse().expect("a number"));
    clock(|clock| {
        clock.slept.get_or_insert(Duration::ZERO);
        clock.elapsed += Duration::from_millis(1);
        start + clock.elapsed
    })
}

fn sleep(time: Duration) {
    let this = thread::current();
    if !clock(|clock| clock.thread).map_or(this.name() == Some("main"), |id| id == this.id()) {
        return thread::sleep(time);
    }
    let time = time.min(Duration::from_secs(1_000_000_000));
    clock(|clock| *clock.slept.get_or_insert(Duration::ZERO) += time);
    call("POST", &format!("sleep/{}", time.as_millis()));
}

/// en: The standard library, with the judge's clock in `sleep`, `Instant` and `SystemTime`.
/// es: La biblioteca estándar, con el reloj del juez en `sleep`, `Instant` y `SystemTime`.
#[allow(unused_imports)]
pub mod std {
    pub use ::std::*;

    pub mod thread {
        pub use ::std::thread::*;
        use ::std::time::Duration;

        pub fn sleep(time: Duration) {
            super::super::sleep(time);
        }
    }

    pub mod time {
        use ::std::ops::{Add, AddAssign, Sub};
        pub use ::std::time::*;

        macro_rules! moment {
            ($name:ident, $difference:ty) => {
                #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
                pub struct $name(::std::time::SystemTime);

                impl $name {
                    pub fn now() -> Self {
                        Self(::std::time::UNIX_EPOCH + super::super::read_clock())
                    }
                    pub fn elapsed(&self) -> $difference {
                        Self::now().duration_since(*self)
                    }
                    pub fn checked_add(&self, time: Duration) -> Option<Self> {
                        self.0.checked_add(time).map(Self)
                    }
                    pub fn checked_sub(&self, time: Duration) -> Option<Self> {
                        self.0.checked_sub(time).map(Self)
                    }
                }
                impl Add<Duration> for $name {
                    type Output = Self;
                    fn add(self, time: Duration) -> Self {
                        Self(self.0 + time)
                    }
                }
                impl AddAssign<Duration> for $name {
                    fn add_assign(&mut self, time: Duration) {
                        self.0 += time;
                    }
                }
                impl Sub<Duration> for $name {
                    type Output = Self;
                    fn sub(self, time: Duration) -> Self {
                        Self(self.0 - time)
                    }
                }
            };
        }
        moment!(SystemTime, Result<Duration, SystemTimeError>);
        moment!(Instant, Duration);

        pub const UNIX_EPOCH: SystemTime = SystemTime(::std::time::UNIX_EPOCH);

        impl SystemTime {
            pub const UNIX_EPOCH: Self = UNIX_EPOCH;
            pub fn duration_since(&self, earlier: Self) -> Result<Duration, SystemTimeError> {
                self.0.duration_since(earlier.0)
            }
        }

        impl Instant {
            pub fn checked_duration_since(&self, earlier: Self) -> Option<Duration> {
                self.0.duration_since(earlier.0).ok()
            }
            pub fn saturating_duration_since(&self, earlier: Self) -> Duration {
                self.duration_since(earlier)
            }
            pub fn duration_since(&self, earlier: Self) -> Duration {
                self.checked_duration_since(earlier).unwrap_or_default()
            }
        }

        impl Sub for Instant {
            type Output = Duration;
            fn sub(self, earlier: Self) -> Duration {
                self.duration_since(earlier)
            }
        }
    }
}
