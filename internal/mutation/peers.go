package mutation

// Bugs in the peers list.
const (
	// DiffAgreed compares the peers file with the agreed list, not with the content that was read last.
	DiffAgreed Kind = "diff-agreed"
	// IgnoreRivals forms a cluster although another empty node at an address to join does so, too.
	IgnoreRivals Kind = "ignore-rivals"
	// TrustOneAnswer removes a running node that one answer of the server omits.
	TrustOneAnswer Kind = "trust-one-answer"
	// RemoveMajority applies a list that removes most of the running voters at once.
	RemoveMajority Kind = "remove-majority"
	// ForgetFormerVoters checks a list only against the voters after a swap.
	ForgetFormerVoters Kind = "forget-former-voters"
)
