package replica

// Reporting is a Replica whose users can add problems to the status of its node.
type Reporting struct {
	Replica
	// AddProblems is kith.Node.AddProblems.
	AddProblems func(check func() []string) (remove func())
}

// AddProblems adds a source of problems to the status of r's node, until remove is called. It does
// nothing unless r is a [Reporting].
func AddProblems(r Replica, check func() []string) (remove func()) {
	if r, ok := r.(Reporting); ok {
		return r.AddProblems(check)
	}
	return func() {}
}
