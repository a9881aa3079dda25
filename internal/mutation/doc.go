// Package mutation contains deliberate bugs, each of which a test must catch: a test that never
// fails proves nothing. They exist only in builds with the tag "mutation", where $KITH_MUTATION
// names the active bugs, separated by commas. In other builds [Bug] is constantly false and costs
// nothing.
package mutation

// Kind names a deliberate bug, as $KITH_MUTATION does.
type Kind string
