//! Tests the limits of names, labels and durations, both when they are created and when they are decoded.

use lock_core::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

#[test]
fn names_are_1_to_256_bytes_of_anything() {
    for name in ["a", "/", "..", "a/../b", " ", "two words", "🎟", &"x".repeat(256), &"é".repeat(128)] {
        assert_eq!(LockName::parse(name).unwrap().as_str(), name);
    }

    let length_error = |bytes| Err(NameError::Length { min: 1, max: 256, bytes });
    assert_eq!(LockName::parse(""), length_error(0));
    assert_eq!(LockName::parse(&"x".repeat(257)), length_error(257));
    assert_eq!(LockName::parse(&"é".repeat(129)), length_error(258), "bytes, not characters");
}

#[test]
fn an_acquisition_has_1_to_16_names_each_counted_once() {
    let texts: Vec<String> = (0..17).map(|n| n.to_string()).collect();
    assert_eq!(LockNames::parse::<&str>(&[]), Err(NameError::NoNames));
    assert_eq!(LockNames::parse(&texts[..16]).unwrap().as_slice().len(), 16);
    assert_eq!(LockNames::parse(&texts), Err(NameError::ManyNames));

    let doubled: Vec<&String> = texts[..16].iter().chain(&texts[..16]).collect();
    assert_eq!(LockNames::parse(&doubled).unwrap().as_slice().len(), 16);
    assert_eq!(LockNames::parse(&["b", "a", "b"]).unwrap().to_string(), "b, a", "in the order asked for");
}

#[test]
fn labels_and_times_have_bounds() {
    assert!(Label::parse(&"x".repeat(128)).is_ok());
    assert_eq!(Label::parse(&"x".repeat(129)), Err(NameError::Length { min: 0, max: 128, bytes: 129 }));

    let ttl_cases =
        [(0, false), (499, false), (500, true), (300_000, true), (300_001, false), (1 << 63, false)];
    for (ms, is_valid) in ttl_cases {
        assert_eq!(TtlMs::new(ms).is_ok(), is_valid, "ttl {ms}");
    }

    for (ms, is_valid) in [(0, true), (60_000, true), (60_001, false), (u64::MAX, false)] {
        assert_eq!(WaitMs::new(ms).is_ok(), is_valid, "wait {ms}");
    }
}

#[test]
fn a_value_beyond_its_limits_cannot_be_decoded() {
    /// Encodes an unchecked value, and decodes it as the validated type `B`.
    fn recode<A: Serialize, B: DeserializeOwned>(value: A) -> Result<B, String> {
        postcard::from_bytes(&postcard::to_vec(&value).unwrap()).map_err(|error| error.to_string())
    }

    assert!(recode::<_, LockName>("x".repeat(257)).is_err());
    assert!(recode::<_, LockName>("").is_err());
    assert!(recode::<_, LockNames>(Vec::<String>::new()).is_err());
    assert!(recode::<_, Label>("x".repeat(129)).is_err());
    assert!(recode::<_, TtlMs>(499u64).is_err());
    assert!(recode::<_, WaitMs>(60_001u64).is_err());
    assert_eq!(recode::<_, TtlMs>(500u64), Ok(TtlMs::new(500).unwrap()));
}

#[test]
fn a_snapshot_with_two_holders_of_one_lock_is_refused() {
    let mut state = LockState::new();
    let ana = SessionId::new(uuid::Uuid::from_u128(1));
    let ttl = TtlMs::new(500).unwrap();
    let label = Label::default();
    state.apply(ClusterTime::ZERO, Command::OpenSession { session_id: ana, ttl, label });
    for (id, name) in [(1, "one-name"), (2, "two-name")] {
        let acquire = Command::Acquire {
            session_id: ana,
            acquire_id: AcquireId::new(id),
            names: LockNames::parse(&[name]).unwrap(),
            wait: WaitMs::ZERO,
            delivery: Delivery::new(0),
        };
        state.apply(ClusterTime::ZERO, acquire);
    }
    let mut bytes = postcard::to_vec(&state.snapshot()).unwrap();
    assert!(LockState::restore(postcard::from_bytes(&bytes).unwrap()).is_ok());

    // Rename the second lock, so that both acquisitions hold the first.
    let name_start = bytes.windows("two-name".len()).position(|window| window == b"two-name").unwrap();
    let name_end = name_start + "two-name".len();
    bytes[name_start..name_end].copy_from_slice(b"one-name");
    let error = LockState::restore(postcard::from_bytes(&bytes).unwrap()).unwrap_err();
    assert!(error.to_string().contains("not first in each queue"), "{error}");

    // The arrival number follows the name. Make it equal to that of the first acquisition, too.
    bytes[name_end] -= 1;
    let error = LockState::restore(postcard::from_bytes(&bytes).unwrap()).unwrap_err();
    assert!(error.to_string().contains("have the number"), "{error}");
}
