//! The results of a run, and their JSON file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_bench::{Measurement, Placement, Plan, Report};
use serde::{Deserialize, Serialize};

use crate::fault::Failover;
use crate::load::Load;
use crate::options::Setup;
use crate::progress::progress;
use crate::variant::Variant;

/// All results of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// Name/value pairs that describe the run: the machine, the commit and versions.
    pub(crate) about: Vec<(String, String)>,
    pub(crate) lines: Vec<Line>,
    /// The CPU steal during each measurement, from 0 to 1.
    pub(crate) stolen: Vec<f64>,
    pub(crate) failovers: Vec<Failover>,
    pub(crate) growth: Vec<Cell>,
    /// Results that fit no table.
    pub(crate) notes: Vec<String>,
    /// Why measurements are missing.
    pub(crate) errors: Vec<String>,
    /// Every change is saved here.
    #[serde(skip)]
    pub(crate) path: Option<PathBuf>,
}

/// One cell of a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Cell {
    pub(crate) row: String,
    pub(crate) column: String,
    pub(crate) text: String,
}

/// One variant under one load, in all rounds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Line {
    pub(crate) variant: Variant,
    pub(crate) placement: Placement,
    /// The round of each of the report's runs. A failure leaves a gap.
    pub(crate) rounds: Vec<u32>,
    #[serde(flatten)]
    pub(crate) report: Report,
}

impl Line {
    pub(crate) fn load(&self) -> Load {
        Load::new(self.report.plan.workload, self.report.plan.clients, self.placement)
    }
}

impl Record {
    /// Fails if the file cannot be written, before anything is measured.
    pub(crate) fn create(setup: &Setup) -> Result<Self, String> {
        let record = Self { about: setup.about.clone(), path: setup.save.clone(), ..Self::default() };
        record.write()?;
        Ok(record)
    }

    pub(crate) fn add_run(
        &mut self,
        variant: Variant,
        placement: Placement,
        plan: Plan,
        round: u32,
        mut run: Measurement,
    ) {
        // Truncate to milliseconds as the file does, so that the saved record yields the same rates.
        run.elapsed = Duration::new(run.elapsed.as_secs(), run.elapsed.subsec_millis() * 1_000_000);
        let load = Load::new(plan.workload, plan.clients, placement);
        if let Some(line) = self.lines.iter_mut().find(|line| line.variant == variant && line.load() == load)
        {
            line.rounds.push(round);
            line.report.runs.push(run);
        } else {
            let report = Report { target: variant.to_string(), plan, runs: vec![run] };
            self.lines.push(Line { variant, placement, rounds: vec![round], report });
        }
        self.save();
    }

    /// Replaces the earlier rounds of the same system and fault.
    pub(crate) fn set_failover(&mut self, new: Failover) {
        match self.failovers.iter_mut().find(|old| (old.system, old.fault) == (new.system, new.fault)) {
            Some(old) => *old = new,
            None => self.failovers.push(new),
        }
        self.save();
    }

    pub(crate) fn add_note(&mut self, note: String) {
        self.notes.push(note);
        self.save();
    }

    pub(crate) fn add_growth(&mut self, row: &str, column: &str, text: String) {
        progress(&format!("{row}, {column}: {text}"));
        self.growth.push(Cell { row: row.into(), column: column.into(), text });
        self.save();
    }

    pub(crate) fn add_error(&mut self, error: String) {
        progress(&format!("FAILED: {error}"));
        self.errors.push(error);
        self.save();
    }

    pub(crate) fn read(path: &Path) -> std::io::Result<Self> {
        Ok(serde_json::from_slice(&std::fs::read(path)?)?)
    }

    /// A failed save does not abort the run, because the results are also printed.
    fn save(&self) {
        if let Err(error) = self.write() {
            progress(&error);
        }
    }

    /// Replaces the file atomically.
    fn write(&self) -> Result<(), String> {
        let Some(path) = &self.path else { return Ok(()) };
        let temporary = path.with_extension("new");
        std::fs::write(&temporary, serde_json::to_vec(self).expect("it has string keys only"))
            .and_then(|()| std::fs::rename(temporary, path))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use holdfast_bench::Workload;

    use super::*;
    use crate::markdown::render;

    #[test]
    fn a_saved_run_shows_the_figures_that_were_printed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("run.json");
        let mut record = Record { path: Some(path.clone()), ..Record::default() };
        let second = Duration::from_secs(1);
        let plan =
            Plan { workload: Workload::Pairs, clients: 1, rate: None, warm_up: second, measured: second };
        let run = Measurement {
            operations: 900,
            elapsed: Duration::from_micros(1_000_900),
            latency: None,
            served: Default::default(),
            failures: Default::default(),
            cpu: Default::default(),
        };
        record.add_run(Variant::Holdfast, Placement::Leader, plan, 0, run);
        assert_eq!(render(&Record::read(&path).unwrap()), render(&record));
    }
}
