//! The hashes and HMACs of `k6/crypto`.

use hmac::digest::block_api::BlockSizeUser;
use hmac::digest::{Digest, FixedOutput, Update};
use hmac::{KeyInit as _, SimpleHmac};

/// Starts a hash, or an HMAC if there is a key.
pub(super) type NewHasher = fn(Option<&[u8]>) -> Box<dyn Hasher>;

pub(super) const ALGORITHMS: [(&str, NewHasher); 9] = [
    ("md4", new_hasher::<md4::Md4>),
    ("md5", new_hasher::<md5::Md5>),
    ("ripemd160", new_hasher::<ripemd::Ripemd160>),
    ("sha1", new_hasher::<sha1::Sha1>),
    ("sha256", new_hasher::<sha2::Sha256>),
    ("sha384", new_hasher::<sha2::Sha384>),
    ("sha512", new_hasher::<sha2::Sha512>),
    ("sha512_224", new_hasher::<sha2::Sha512_224>),
    ("sha512_256", new_hasher::<sha2::Sha512_256>),
];

/// A common interface for all hashes and HMACs, so that a script can choose one at run time.
pub(super) trait Hasher {
    fn add(&mut self, data: &[u8]);

    /// Returns the hash of the data so far. More data may follow.
    fn digest(&self) -> Vec<u8>;
}

impl<T: FixedOutput + Clone> Hasher for T {
    fn add(&mut self, data: &[u8]) {
        Update::update(self, data);
    }

    fn digest(&self) -> Vec<u8> {
        self.clone().finalize_fixed().to_vec()
    }
}

fn new_hasher<D: Digest + FixedOutput + BlockSizeUser + Clone + 'static>(
    key: Option<&[u8]>,
) -> Box<dyn Hasher> {
    match key {
        Some(key) => Box::new(SimpleHmac::<D>::new_from_slice(key).expect("HMAC takes a key of any length")),
        None => Box::new(D::new()),
    }
}
