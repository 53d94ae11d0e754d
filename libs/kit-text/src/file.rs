//! Reads the files that users name, such as scripts, secrets and backups, and creates data folders.
//!
//! Each read has a limit, so that a wrong path such as `/dev/zero` gets a quick error.

use std::borrow::Cow;
use std::fs::{DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::{anyhow, ensure};

/// A kibibyte, in bytes.
pub const KIB: usize = 1024;
/// A mebibyte, in bytes.
pub const MIB: usize = 1024 * KIB;

/// Reads a file of at most `bytes_max` bytes.
///
/// # Errors
/// The file cannot be read, or is too large. The message names the file.
pub fn read(path: impl AsRef<Path>, bytes_max: usize) -> anyhow::Result<Vec<u8>> {
    let path = path.as_ref();
    let file = File::open(path).map_err(|error| anyhow!("cannot read {}: {error}", path.display()))?;
    read_from(file, path, bytes_max)
}

/// Like [`read`], for content that comes from `path` through another reader, such as a decompressor.
///
/// # Errors
/// The same as [`read`].
pub fn read_from(reader: impl Read, path: &Path, bytes_max: usize) -> anyhow::Result<Vec<u8>> {
    let name = path.display();
    let mut bytes = Vec::new();
    // Limit the read instead of checking the file size, because a pipe has none.
    let read = reader.take(bytes_max as u64 + 1).read_to_end(&mut bytes);
    let size = read.map_err(|error| anyhow!("cannot read {name}: {error}"))?;

    let (unit_bytes, unit) = if bytes_max >= MIB { (MIB, "MiB") } else { (KIB, "KiB") };
    ensure!(size <= bytes_max, "{name} is too large: the limit is {} {unit}", bytes_max / unit_bytes);
    Ok(bytes)
}

/// Decodes the content of the file `path` as UTF-8, or as UTF-16 if its byte order mark says so. The mark is
/// not part of the text.
///
/// # Errors
/// The content is not valid in that encoding. The message names the file.
pub fn decode(bytes: &[u8], path: impl AsRef<Path>) -> anyhow::Result<Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    ensure!(!is_malformed, "{} is not UTF-8 text: save it as UTF-8", path.as_ref().display());
    Ok(text)
}

/// Reads and decodes a text file of at most `bytes_max` bytes.
///
/// # Errors
/// Those of [`read`] and [`decode`].
pub fn read_text(path: impl AsRef<Path>, bytes_max: usize) -> anyhow::Result<String> {
    Ok(decode(&read(&path, bytes_max)?, &path)?.into_owned())
}

/// Creates a folder for private data, and its missing parents, with access only for their owner. An existing
/// folder keeps its permissions.
///
/// # Errors
/// A folder cannot be created.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_up_to_the_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [7; KIB]).unwrap();
        assert_eq!(read(&file, KIB).unwrap(), [7; KIB]);

        std::fs::write(&file, [7; KIB + 1]).unwrap();
        let expected = format!("{} is too large: the limit is 1 KiB", file.path().display());
        assert_eq!(read(&file, KIB).unwrap_err().to_string(), expected);
    }

    #[test]
    fn an_error_names_the_file() {
        let error = |path| read(path, 2 * MIB).unwrap_err().to_string();
        assert_eq!(error("/dev/zero"), "/dev/zero is too large: the limit is 2 MiB");
        assert!(error("/dev").starts_with("cannot read /dev: "));
        assert!(error("/dev/null/x").starts_with("cannot read /dev/null/x: "));
    }

    #[test]
    fn text_is_utf_8_or_has_a_byte_order_mark() {
        let utf_16 = |unit: fn(u16) -> [u8; 2]| "\u{feff}Zoë".encode_utf16().flat_map(unit).collect();
        let encodings: [Vec<u8>; 4] =
            ["Zoë".into(), "\u{feff}Zoë".into(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)];
        for bytes in encodings {
            assert_eq!(decode(&bytes, "names.csv").unwrap(), "Zoë", "{bytes:?}");
        }

        // Windows-1252, and UTF-16 that ends within a character.
        for bytes in [&b"Zo\xeb"[..], b"\xff\xfeZ\0o"] {
            let error = decode(bytes, "names.csv").unwrap_err();
            assert_eq!(error.to_string(), "names.csv is not UTF-8 text: save it as UTF-8");
        }
    }
}
