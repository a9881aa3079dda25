package mutation

// Bugs in the forwarding of HTTP requests.
const (
	// ForwardRepeated sends a request again although it may have run.
	ForwardRepeated Kind = "forward-repeated"
	// ForwardWithoutDuty keeps admitting requests after the duty has ended.
	ForwardWithoutDuty Kind = "forward-without-duty"
	// ForwardDeniesRun answers 503 for a request that may have run.
	ForwardDeniesRun Kind = "forward-denies-run"
)
