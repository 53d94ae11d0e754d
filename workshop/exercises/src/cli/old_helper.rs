//! Updates the *helper* of an earlier release. That is the client library in the learner's folder: `shop.py`,
//! `shop.mjs` or `shop.rs`.
//!
//! A file with an unknown checksum may contain the learner's edits, so it is never replaced.

use std::fs;

use super::language::{HELPER_NAME, Language};
use super::watch::read_head;
use crate::catalogue::HELPER;
use crate::lang::{Lang, tr, translate};

/// The [`checksum`] of each earlier helper, as `init` wrote it in English and in Spanish.
const OLD_CHECKSUMS: &[[u64; 2]] = &[
    [0xeb3e_9843_2b85_f160, 0xff93_5449_2bf3_4acd], // shop.py
    [0x8338_361f_0a66_3c1a, 0x4319_228b_800f_cbef], // shop.py
    [0x64b4_8638_6862_003f, 0x463a_8249_7606_366d], // shop.py
    [0xc410_e14f_c2ca_c764, 0x8f6a_d7b1_2c6b_4c0f], // shop.rs
    [0x02f0_a399_5cd5_3290, 0xf62c_99fd_71c8_4dac], // shop.rs
    [0x57ee_49d3_2b50_a656, 0xe9aa_048a_4b0b_7bfe], // shop.rs
    [0x9c18_9a39_9d74_cfbc, 0x9b76_0bad_8af1_f598], // shop.mjs
    [0xb090_a683_2757_6e97, 0x3eaf_d745_e768_ebff], // shop.mjs
    [0x3baf_7702_7a42_dc10, 0x4194_2778_af8a_3b24], // shop.mjs
    [0x1c31_a81c_c0d7_0032, 0x4440_45f7_0025_5ce4], // shop.mjs
    [0x124d_c066_dc87_483b, 0xc811_7c90_3feb_becb], // shop.mjs
    [0x5a99_908e_ba07_2d61, 0x5518_db2e_910d_6d6e], // shop.py
    [0x1ebb_b2d3_0271_cc64, 0xcfe5_2bc5_4faf_47b7], // shop.rs
    [0x69b3_a97d_4fe3_a2a3, 0x273f_3da6_210d_fdbb], // shop.mjs
];

/// Updates an old helper in the current folder. Returns a message for the learner if it did.
pub(super) fn update(language: Language, lang: Lang) -> Option<String> {
    let file = language.file(HELPER_NAME);
    let content = String::from_utf8(read_head(file.as_ref())?).ok()?;
    let file_checksum = checksum(&content);

    // Write the new helper's comments in the same language as the old one's.
    let is_old_in =
        |lang: &Lang| OLD_CHECKSUMS.iter().any(|checksums| checksums[*lang as usize] == file_checksum);
    let helper_lang = [Lang::En, Lang::Es].into_iter().find(is_old_in)?;
    let new_helper = translate(HELPER[language as usize], helper_lang);

    // Replace the file atomically, so that a full disk leaves the old helper intact.
    let temporary = format!(".{file}.{}", std::process::id());
    let replaced = fs::write(&temporary, new_helper).and_then(|()| fs::rename(&temporary, &file));
    if replaced.is_err() {
        _ = fs::remove_file(&temporary);
        return None;
    }

    Some(tr!(
        lang,
        "updated {file} (it was from an earlier release)",
        "actualizado: {file} (era de una versión anterior)"
    ))
}

/// Returns whether the current folder has the helper of this release, as `init` writes it.
pub(super) fn is_current(language: Language) -> bool {
    let Some(content) = read_head(language.file(HELPER_NAME).as_ref()) else { return false };
    let file_checksum = checksum(&String::from_utf8_lossy(&content));
    [Lang::En, Lang::Es]
        .into_iter()
        .any(|lang| checksum(&translate(HELPER[language as usize], lang)) == file_checksum)
}

/// Returns whether the output shows that `with shop.lock(…)` failed because an old helper returned a plain
/// number. Python words that error differently before and since 3.11.
pub(super) fn caused_crash(output: &str) -> bool {
    let errors = ["AttributeError: __enter__", "'int' object does not support the context manager"];
    output.contains("with shop.lock(") && errors.iter().any(|error| output.contains(error))
}

/// Hashes the text with FNV-1a, ignoring the style of line endings. The standard library's hasher may change
/// between releases.
fn checksum(text: &str) -> u64 {
    const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x100_0000_01b3;

    let bytes = text.lines().flat_map(|line| line.bytes().chain([b'\n']));
    bytes.fold(FNV_OFFSET_BASIS, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME))
}
