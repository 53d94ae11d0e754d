//! [`text_column!`](crate::text_column!): stores an enum as text, in SQLite and in PostgreSQL.
//!
//! `#[derive(sqlx::Type)]` does the same, but only if both database drivers are compiled a second time, as
//! dependencies of the derive macro.

/// Implements sqlx's traits for an enum without fields:
/// `text_column!(Door { Open = "open", Shut = "shut" });`.
///
/// The texts are in stored data, so they must never change.
#[macro_export]
macro_rules! text_column {
    ($name:ident { $($variant:ident = $text:literal),+ $(,)? }) => {
        impl<DB: sqlx::Database> sqlx::Type<DB> for $name
        where
            str: sqlx::Type<DB>,
        {
            fn type_info() -> DB::TypeInfo {
                <str as sqlx::Type<DB>>::type_info()
            }
        }

        impl<'q, DB: sqlx::Database> sqlx::Encode<'q, DB> for $name
        where
            &'q str: sqlx::Encode<'q, DB>,
        {
            fn encode_by_ref(
                &self,
                buffer: &mut DB::ArgumentBuffer,
            ) -> Result<sqlx::encode::IsNull, sqlx::error::BoxDynError> {
                let text = match self { $(Self::$variant => $text),+ };
                <&str as sqlx::Encode<'q, DB>>::encode(text, buffer)
            }
        }

        impl<'r, DB: sqlx::Database> sqlx::Decode<'r, DB> for $name
        where
            &'r str: sqlx::Decode<'r, DB>,
        {
            fn decode(value: DB::ValueRef<'r>) -> Result<Self, sqlx::error::BoxDynError> {
                match <&str as sqlx::Decode<'r, DB>>::decode(value)? {
                    $($text => Ok(Self::$variant),)+
                    other => Err(format!("invalid value {other:?} for enum {}", stringify!($name)).into()),
                }
            }
        }
    };
}
