package mutation

// Bugs that leave something behind when a caller gives up.
const (
	// TakeBackWithoutName looks for the slot of a canceled attempt under the client's default name.
	TakeBackWithoutName Kind = "take-back-without-name"
	// TakeBackOnce does not look again for the slot of an attempt that has not arrived yet.
	TakeBackOnce Kind = "take-back-once"
	// KeepBudgets returns the budgets of an HTTP request only when the caller's context ends.
	KeepBudgets Kind = "keep-budgets"
)
