//! Earlier names, kept for backward compatibility.

use crate::{Db, Ended, Tx};

impl Db {
    /// The same as [`Db::write`].
    #[deprecated(since = "0.6.0", note = "use `Db::write`, or `with_writer!` for a single statement")]
    pub async fn write_one<T, F>(&self, work: impl Fn(Tx) -> F) -> sqlx::Result<T>
    where
        F: Future<Output = sqlx::Result<Ended<T>>>,
    {
        self.write(work).await
    }
}
