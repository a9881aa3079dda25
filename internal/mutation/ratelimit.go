package mutation

// Bugs in rate limits.
const (
	// RateLimitTrustsCopy allows every call for which the node's own copy has room.
	RateLimitTrustsCopy Kind = "rate-limit-trusts-copy"
	// RateLimitTrustsExpired refuses by a count in the node's own copy whose window has ended.
	RateLimitTrustsExpired Kind = "rate-limit-trusts-expired"
	// RateLimitKeepsDamaged does not delete a count that has no TTL or no number.
	RateLimitKeepsDamaged Kind = "rate-limit-keeps-damaged"
	// RateLimitKeepsProbe lets no further call probe the cluster in an outage, once the probing
	// call has given up.
	RateLimitKeepsProbe Kind = "rate-limit-keeps-probe"
)
