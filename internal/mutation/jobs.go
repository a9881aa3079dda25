package mutation

// Bugs in package jobs.
const (
	// JobLostInCrash takes the jobs of a crashed worker for done.
	JobLostInCrash Kind = "job-lost-in-crash"
	// JobOutlivesSession keeps a job running after its worker's session has ended.
	JobOutlivesSession Kind = "job-outlives-session"
	// JobIgnoresLimit starts a job although its key is at its limit.
	JobIgnoresLimit Kind = "job-ignores-limit"
	// JobWritesAlone commits a job's own writes before its success, and not with it.
	JobWritesAlone Kind = "job-writes-alone"
	// JobSuspectsRunAtOnce runs the jobs of a crashed worker again without regard for the majority.
	JobSuspectsRunAtOnce Kind = "job-suspects-run-at-once"
)
