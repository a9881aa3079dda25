package mutation

// Bugs in the peers list.
const (
	// DiffAgreed compares the peers file with the agreed list, not with the content that was read last.
	DiffAgreed Kind = "diff-agreed"
)
