package mutation

// Bugs in what waits for the disk.
const (
	// AcknowledgeBeforeSync acknowledges entries that are not on disk yet.
	AcknowledgeBeforeSync Kind = "acknowledge-before-sync"
	// VoteBeforeSync sends a vote that is not on disk yet.
	VoteBeforeSync Kind = "vote-before-sync"
	// AskBeforeSync asks for votes with entries that are not on disk yet.
	AskBeforeSync Kind = "ask-before-sync"
	// LeadBeforeSync lets a candidate win a term that is not on its disk yet.
	LeadBeforeSync Kind = "lead-before-sync"
	// ChangeBeforeSync applies and announces a configuration change before its commit is on disk.
	ChangeBeforeSync Kind = "change-before-sync"
)
