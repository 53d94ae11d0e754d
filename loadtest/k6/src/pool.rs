//! [`Pool`]: passes an arrival-rate scenario's iterations from the dispatcher thread to idle VUs.

use parking_lot::{Condvar, Mutex};

/// The VUs of one scenario.
pub(crate) struct Pool {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Idle VUs. A VU counts from the start, even if its thread is not waiting yet.
    free: usize,
    /// Iterations for which a VU is reserved.
    due: usize,
    is_growing: bool,
    is_closed: bool,
}

impl Pool {
    pub(crate) fn new(vus: usize) -> Self {
        Self { state: Mutex::new(State { free: vus, ..State::default() }), changed: Condvar::new() }
    }

    /// Blocks a free VU until it gets an iteration. Returns false if none will come.
    pub(crate) fn wait_for_arrival(&self) -> bool {
        let mut state = self.state.lock();
        while state.due == 0 {
            if state.is_closed {
                return false;
            }
            self.changed.wait(&mut state);
        }
        state.due -= 1;
        true
    }

    /// Marks a VU as idle after its iteration.
    pub(crate) fn release(&self) {
        self.state.lock().free += 1;
    }

    /// Marks the pool as growing until [`Pool::add_vu`] is called. Returns false if it already was.
    pub(crate) fn begin_growing(&self) -> bool {
        !std::mem::replace(&mut self.state.lock().is_growing, true)
    }

    pub(crate) fn add_vu(&self) {
        let mut state = self.state.lock();
        state.free += 1;
        state.is_growing = false;
    }

    /// Gives an iteration to a free VU. Returns false if there is none.
    pub(crate) fn start_iteration(&self) -> bool {
        let mut state = self.state.lock();
        if state.free == 0 {
            return false;
        }
        state.free -= 1;
        state.due += 1;
        self.changed.notify_one();
        true
    }

    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_all();
    }
}
