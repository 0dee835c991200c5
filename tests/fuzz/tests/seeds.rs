//! Runs every seed through its target. An input that has found a fault becomes a seed.

#[path = "../post-renderer/checks.rs"]
mod editor_checks;

use std::{fs, io, path::Path};

fn run_seeds(name: &str, target: fn(&[u8])) -> io::Result<()> {
    let seeds = fs::read_dir(Path::new(name).join("seeds"))?.collect::<io::Result<Vec<_>>>()?;
    assert!(!seeds.is_empty(), "{name} has no seeds");

    for seed in seeds {
        println!("{}", seed.path().display());
        target(&fs::read(seed.path())?);
    }
    Ok(())
}

#[test]
fn every_seed_passes_the_checks_of_its_target() -> io::Result<()> {
    run_seeds("ownership", belay_ownership::fuzzing::fuzz)?;
    run_seeds("post-renderer", editor_checks::fuzz)
}
