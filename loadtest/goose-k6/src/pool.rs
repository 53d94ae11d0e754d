//! [`Pool`]: passes an arrival-rate scenario's iterations from the dispatcher thread in `arrivals` to idle
//! virtual users (VUs).

use parking_lot::{Condvar, Mutex};

/// The VUs of one scenario.
pub(crate) struct Pool {
    state: Mutex<State>,
    /// Notified when an iteration becomes due, or the pool closes.
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Idle VUs. A VU counts from the start, even if its thread is not waiting yet.
    idle_vus: usize,
    /// Iterations for which a VU is reserved.
    due_iterations: usize,
    /// Whether an extra VU was requested and has not joined. It stays set if no more VUs can be added.
    is_growing: bool,
    is_closed: bool,
}

impl Pool {
    pub(crate) fn new(vus: usize) -> Self {
        Self { state: Mutex::new(State { idle_vus: vus, ..State::default() }), changed: Condvar::new() }
    }

    /// Blocks an idle VU until it gets an iteration. Returns false if none will come.
    pub(crate) fn wait_for_arrival(&self) -> bool {
        let mut state = self.state.lock();
        while state.due_iterations == 0 {
            if state.is_closed {
                return false;
            }
            self.changed.wait(&mut state);
        }
        state.due_iterations -= 1;
        true
    }

    /// Marks a VU as idle after its iteration.
    pub(crate) fn release(&self) {
        self.state.lock().idle_vus += 1;
    }

    /// Marks the pool as growing until [`Pool::add_vu`] is called. Returns false if it already was.
    pub(crate) fn begin_growing(&self) -> bool {
        let was_growing = std::mem::replace(&mut self.state.lock().is_growing, true);
        !was_growing
    }

    /// Adds a new, idle VU, and allows the pool to grow again.
    pub(crate) fn add_vu(&self) {
        let mut state = self.state.lock();
        state.idle_vus += 1;
        state.is_growing = false;
    }

    /// Gives an iteration to an idle VU. Returns false if there is none.
    pub(crate) fn start_iteration(&self) -> bool {
        let mut state = self.state.lock();
        if state.idle_vus == 0 {
            return false;
        }
        state.idle_vus -= 1;
        state.due_iterations += 1;
        self.changed.notify_one();
        true
    }

    /// Tells the VUs that no more iterations will come. Those that are already due still run.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_all();
    }
}
