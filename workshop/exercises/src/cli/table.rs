//! Renders an interleaving as a table, with a column for each *copy* (process) of the learner's program.
//!
//! Keys and random lock names are shown as numbers, so that an interleaving looks the same in each run.

use comfy_table::{Table, presets};

use crate::lang::{Lang, plural, tr};
use crate::layout;
use crate::model::call::{Call, Name, Reply};
use crate::model::interleaving::{Loss, Step};
use crate::model::world::{Copies, World};
use crate::model::{CopyId, Goal};

pub(super) const BUYERS: [&str; 2] = ["Ana", "Ben"];

/// Describes the steps of one interleaving in the learner's language.
pub(super) struct StepFormatter<'a> {
    world: World,
    lang: Lang,
    /// The names that differ from run to run.
    random_names: &'a [Name],
    /// Whether locks are named. A table with only one lock omits the name.
    shows_lock_names: bool,
    /// Whether versions are shown. A table omits them unless a write sends one.
    shows_versions: bool,
    /// The keys and random lock names shown so far, in order of appearance.
    numbered_names: Vec<Name>,
    /// The idempotency keys of the charges that have reached the shop so far.
    charged_keys: Vec<Name>,
}

impl<'a> StepFormatter<'a> {
    pub(super) fn new(world: World, lang: Lang, random_names: &'a [Name]) -> Self {
        Self {
            world,
            lang,
            random_names,
            shows_lock_names: true,
            shows_versions: true,
            numbered_names: Vec::new(),
            charged_keys: Vec::new(),
        }
    }

    /// Formats the steps, followed by the calls that are `waiting` in a deadlock.
    pub(super) fn table(mut self, steps: &[(CopyId, Step)], waiting: &[(CopyId, Call)]) -> String {
        let completed_calls = steps.iter().filter_map(|(_, step)| step.call());
        let calls: Vec<_> = completed_calls.chain(waiting.iter().map(|(_, call)| call)).collect();
        let locks: Vec<_> = calls.iter().flat_map(|call| call.lock_names()).collect();
        self.shows_lock_names = locks.iter().any(|name| *name != locks[0]);
        self.shows_versions = calls.iter().any(|call| matches!(call, Call::Write { version: Some(_), .. }));

        let mut cells: Vec<_> = steps.iter().map(|(who, step)| (*who, self.step(*who, step))).collect();
        self.fold_outage(steps, &mut cells);
        for (who, call) in waiting {
            let call = self.call(call);
            cells.push((*who, tr!(self.lang, "{call}: waits for ever", "{call}: espera para siempre")));
        }

        let header =
            vec![String::new(), copy_name(self.world, self.lang, 0), copy_name(self.world, self.lang, 1)];
        let mut rows = vec![header];
        for (index, (who, text)) in cells.into_iter().enumerate() {
            let step_number = index + 1;
            let mut row = vec![step_number.to_string(), String::new(), String::new()];
            row[1 + who] = text;
            rows.push(row);
        }
        layout::steps(&rows)
    }

    /// Describes a call without its reply.
    pub(super) fn call(&mut self, call: &Call) -> String {
        let lang = self.lang;
        let target = self.call_target(call);
        let with_token = |token: Option<u64>| token.map_or_default(|token| format!(", token {token}"));
        match *call {
            Call::Read { token, .. } => tr!(lang, "read{target}", "lee{target}") + &with_token(token),
            Call::Write { seats, tickets, token, version, .. } => {
                let s = plural(seats);
                let write =
                    tr!(lang, "write{target}: {seats} seat{s}", "escribe{target}: {seats} asiento{s}");
                let sale = match tickets {
                    1 => String::new(),
                    0 => tr!(lang, ", no ticket", ", sin boleto"),
                    _ => tr!(lang, ", returns a ticket", ", devuelve un boleto"),
                };
                write + &sale + &with_token(token) + &self.version(version)
            }
            Call::Lock { wait: true, .. } => tr!(lang, "lock{target}", "bloquea{target}"),
            Call::Lock { wait: false, .. } => tr!(lang, "try to lock{target}", "intenta bloquear{target}"),
            Call::Holds { .. } => tr!(lang, "check lock{target}", "comprueba el bloqueo{target}"),
            Call::Unlock { .. } => tr!(lang, "unlock{target}", "libera{target}"),
            Call::LookUp => tr!(lang, "look up", "consulta"),
            Call::Record => tr!(lang, "record the payment", "registra el pago"),
            Call::Charge { key: None } => tr!(lang, "charge", "cobra"),
            Call::Charge { key: Some(ref key) } => {
                let number = self.assign_number(key);
                tr!(lang, "charge, key #{number}", "cobra, clave #{number}")
            }
        }
    }

    /// Replaces the retries of an outage, and the calls between them, with one row. `cells` must have one
    /// entry per step.
    fn fold_outage(&self, steps: &[(CopyId, Step)], cells: &mut Vec<(CopyId, String)>) {
        let mut lost = steps.iter().enumerate().filter(|(_, (_, step))| matches!(step, Step::Lost(..)));
        let Some((first, (who, charge))) = lost.next() else { return };
        let retries: Vec<_> =
            lost.take_while(|(_, (_, step))| step.exchange() == charge.exchange()).collect();

        // Folding saves a row only if there are at least two retries.
        if let [_, .., (last, _)] = retries[..] {
            let count = retries.len();
            let text =
                tr!(self.lang, "({count} more tries, also lost)", "({count} intentos más, también perdidos)");
            cells.splice(first + 1..=last, [(*who, text)]);
        }
    }

    fn step(&mut self, who: CopyId, step: &Step) -> String {
        let lang = self.lang;
        match step {
            Step::Call(call, reply) => self.call(call) + &self.track_charge(call) + &self.reply(*reply),
            Step::Lost(call, Loss::Reply) => {
                self.call(call)
                    + &self.track_charge(call)
                    + &tr!(lang, " (the reply is lost)", " (la respuesta se pierde)")
            }
            Step::Lost(call, Loss::Request) => {
                self.call(call) + &tr!(lang, " (the request is lost)", " (la petición se pierde)")
            }
            Step::Pause => {
                let pronoun = ["her", "his"][who];
                tr!(lang, "(paused; {pronoun} lock expires)", "(en pausa; su bloqueo caduca)")
            }
            Step::End => tr!(lang, "(ends without unlock)", "(termina sin liberar)"),
        }
    }

    /// Describes a reply, as a suffix for its call.
    fn reply(&self, reply: Reply) -> String {
        let lang = self.lang;
        match reply {
            Reply::Done | Reply::Created(true) | Reply::Timeout => String::new(),
            Reply::Stock { seats, version } => {
                let s = plural(seats);
                tr!(lang, ": {seats} seat{s}", ": {seats} asiento{s}") + &self.version(Some(version))
            }
            Reply::StaleToken => tr!(lang, " (refused: old token)", " (rechazado: token antiguo)"),
            Reply::StaleVersion => tr!(lang, " (refused: other version)", " (rechazado: otra versión)"),
            Reply::Granted { token } => format!(": token {token}"),
            Reply::Busy => tr!(lang, ": busy", ": ocupado"),
            Reply::Held(true) => tr!(lang, ": held", ": lo tiene"),
            Reply::Held(false) => tr!(lang, ": not held", ": no lo tiene"),
            Reply::Paid(true) => tr!(lang, ": paid", ": pagado"),
            Reply::Paid(false) => tr!(lang, ": not paid", ": sin pagar"),
            Reply::Created(false) => tr!(lang, ": it exists", ": ya existe"),
        }
    }

    /// Remembers a charge's key, and says whether the card was charged. The reply does not reveal that.
    fn track_charge(&mut self, call: &Call) -> String {
        let Call::Charge { key } = call else { return String::new() };
        if key.as_ref().is_some_and(|key| self.charged_keys.contains(key)) {
            return tr!(self.lang, ": known key, not charged", ": clave conocida, sin cargo");
        }
        self.charged_keys.extend(key.clone());
        tr!(self.lang, ": charged", ": cobrado")
    }

    /// Names the event or the locks of a call, if the interleaving has more than one.
    fn call_target(&mut self, call: &Call) -> String {
        match call {
            Call::Read { event, .. } | Call::Write { event, .. } if self.world.goal == Goal::TwoEvents => {
                format!(" {event}")
            }
            _ if self.shows_lock_names => call.lock_names().iter().map(|name| self.lock_name(name)).collect(),
            _ => String::new(),
        }
    }

    fn lock_name(&mut self, name: &Name) -> String {
        if !self.random_names.contains(name) {
            return format!(" {}", name.as_str().escape_debug());
        }
        let number = self.assign_number(name);
        tr!(self.lang, " (random name #{number})", " (nombre aleatorio #{number})")
    }

    fn version(&self, version: Option<u64>) -> String {
        match version {
            Some(version) if self.shows_versions => {
                tr!(self.lang, ", version {version}", ", versión {version}")
            }
            _ => String::new(),
        }
    }

    /// Returns the number that stands for a name, counted from 1. A new name gets the next one.
    fn assign_number(&mut self, name: &Name) -> usize {
        if let Some(index) = self.numbered_names.iter().position(|known| known == name) {
            return index + 1;
        }
        self.numbered_names.push(name.clone());
        self.numbered_names.len()
    }
}

/// Returns the name by which the learner knows a copy, such as "Ben" or "Ana (click 2)".
pub(super) fn copy_name(world: World, lang: Lang, who: CopyId) -> String {
    let number = who + 1;
    match world.copies {
        Copies::TwoBuyers => BUYERS[who].into(),
        Copies::OverlappingCarts => format!("{} ({})", BUYERS[who], world.cart(who).join(", ")),
        Copies::DoubleClick => tr!(lang, "Ana (click {number})", "Ana (clic {number})"),
        Copies::TwoPurchases => tr!(lang, "Ana (purchase {number})", "Ana (compra {number})"),
    }
}

/// Aligns rows, without borders.
pub(super) fn columns<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}
