package mutation

// Bugs in journals.
const (
	// JournalUnfenced appends to a journal without the fence of its shard.
	JournalUnfenced Kind = "journal-unfenced"
	// JournalForgetsRequests loads a journal without the request IDs of its records.
	JournalForgetsRequests Kind = "journal-forgets-requests"
)
