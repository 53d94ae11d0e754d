//! Repeats a scenario that has not tested what it should.
//!
//! Some scenarios have a premise that the test cannot force, such as "two buyers meet at the last seat". If
//! the machine stands still at the wrong moment, the premise is false, and the result says nothing about the
//! program.

/// A premise that is false this often in a row is an error of the program or of the test.
const TRIES_MAX: usize = 5;

/// Runs `scenario` until it returns a result. It returns `None` on evidence that its premise was false,
/// and never because a promise was broken.
///
/// Unlike [`eventually`](crate::eventually()), this limits the tries and not the time, because one try can
/// take minutes on a busy machine.
///
/// # Panics
/// If the premise was false in each try.
pub async fn repeat_until<T>(premise: &str, mut scenario: impl AsyncFnMut() -> Option<T>) -> T {
    for number in 1..=TRIES_MAX {
        if let Some(result) = scenario().await {
            return result;
        }
        eprintln!("try {number} has missed its premise: {premise}");
    }
    panic!("all {TRIES_MAX} tries have missed their premise: {premise}")
}

#[cfg(test)]
mod tests {
    use super::repeat_until;

    #[tokio::test]
    async fn the_first_result_ends_the_tries() {
        let mut tries = [None, Some(1), Some(2)].into_iter();
        assert_eq!(repeat_until("a number", async || tries.next().unwrap()).await, 1);
    }

    #[tokio::test]
    #[should_panic(expected = "missed their premise: buyers meet")]
    async fn a_premise_that_is_never_true_fails_the_test() {
        repeat_until("buyers meet", async || None::<()>).await;
    }
}
