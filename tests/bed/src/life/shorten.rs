//! Removes the events that a harm does not depend on.

use anyhow::Result;

use super::script::Life;

/// Leaves out halves, then quarters and so on down to single events, as long as `still_fails`.
pub fn shorten(mut life: Life, mut still_fails: impl FnMut(&Life) -> Result<bool>) -> Result<Life> {
    let mut chunk = life.events.len();
    loop {
        chunk = chunk.div_ceil(2);
        let mut start = 0;
        while start < life.events.len() {
            let mut shorter = life.clone();
            shorter
                .events
                .drain(start..life.events.len().min(start + chunk));
            if still_fails(&shorter)? {
                life = shorter;
            } else {
                start += chunk;
            }
        }
        if chunk <= 1 {
            return Ok(life);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_events_of_the_cause_remain() {
        let life = "install\njobs\napply\njobs\nhang\njobs\ncrash\njobs"
            .parse()
            .unwrap();
        let shortest = shorten(life, |life| {
            let file = life.to_string();
            Ok(file.contains("apply") && file.contains("crash"))
        });
        assert_eq!(shortest.unwrap().to_string(), "install\napply\ncrash\n");
    }
}
