//! Detects inconsistent data folders among the three lock cluster members, and explains the repair.
//!
//! A member that lost its disk must not rejoin (decision 0016), and a new cluster needs three empty folders
//! (decision 0021). The shop does not delete the remaining folders itself: that would drop other clients'
//! locks and lower their fencing tokens, and the missing folder may only have been moved.

use std::io::{self, ErrorKind};
use std::path::Path;

use anyhow::anyhow;
use lock_node::{NodeConfig, Stored};

/// Checks that the members can resume their cluster, or bootstrap a new one. Read-only.
pub(crate) fn check(nodes: &[NodeConfig]) -> anyhow::Result<()> {
    let folders: anyhow::Result<Vec<_>> = nodes.iter().map(Stored::read).collect();
    let folders = folders.map_err(|cause| explain(cause, nodes))?;

    // The first folder that belongs to a cluster is the reference for the others.
    let first_member = folders.iter().find(|stored| matches!(stored, Stored::Member(_)));
    let mut problems = Vec::new();
    for (node, stored) in nodes.iter().zip(&folders) {
        let problem = match stored {
            Stored::Nothing if first_member.is_some() => "is missing or empty",
            Stored::Incomplete => "has lost some of its files",
            Stored::Member(_) if Some(stored) != first_member => "is from another shop",
            // The rest is accepted, even a member that an interrupted bootstrap left without a cluster id.
            // Only the Raft log can tell whether its disk belongs to this cluster.
            _ => continue,
        };
        problems.push(format!("{} {problem}", node.data_dir.display()));
    }

    if !problems.is_empty() {
        return Err(explain(anyhow!(problems.join(", and ")), nodes));
    }
    Ok(())
}

/// Adds repair instructions to a member's error, unless the error shows that the folders are intact.
pub(crate) fn explain(cause: anyhow::Error, nodes: &[NodeConfig]) -> anyhow::Error {
    match cause.downcast_ref().map(io::Error::kind) {
        // In this order: a newer version wrote the folders, another process uses them, or the disk is full.
        Some(ErrorKind::Unsupported | ErrorKind::WouldBlock | ErrorKind::StorageFull) => cause,
        _ => anyhow!("the lock cluster cannot start: {cause:#}.\n{}", repair_instructions(nodes)),
    }
}

/// Says how to get a working cluster, with a command to copy.
fn repair_instructions(nodes: &[NodeConfig]) -> String {
    let folders: Vec<_> = nodes.iter().map(|node| shell_quote(&node.data_dir)).collect();
    format!(
        "If a lock folder was deleted, emptied or replaced, put it back. Or delete all three, and start \
         again:\n\n    rm -rf -- {}\n\n\
         Events, tickets and payments are kept. Other programs that use this lock cluster lose their locks, \
         and get lower fencing tokens than before. So stop them first, and see \
         docs/operations.md#other-programs-that-use-its-locks.",
        folders.join(" ")
    )
}

/// Quotes the absolute path, so that the command deletes the same folder wherever it is run.
fn shell_quote(folder: &Path) -> String {
    let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
    let quote = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));

    // A path need not be UTF-8. The shell's `printf` reproduces each invalid byte from its octal escape.
    let mut quoted = String::new();
    for chunk in folder.as_os_str().as_encoded_bytes().utf8_chunks() {
        quoted += &quote(chunk.valid());
        quoted.extend(chunk.invalid().iter().map(|byte| format!(r#""$(printf '\{byte:o}')""#)));
    }
    quoted
}
