package mutation

// Bugs in journals.
const (
	// JournalUnfenced appends to a journal without the fence of its shard.
	JournalUnfenced Kind = "journal-unfenced"
)
