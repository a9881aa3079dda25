package kv

// The method of an option returns the option itself. So a pointer to an option, and a struct that
// embeds one or its interface, return the Condition, Lifetime or Bound.

func (c Condition) setOption() SetOption { return c }
func (l Lifetime) setOption() SetOption  { return l }

func (c Condition) addOption() AddOption { return c }
func (l Lifetime) addOption() AddOption  { return l }
func (b Bound) addOption() AddOption     { return b }

// resolveOption calls the method of an option. It returns nil if the option, or a pointer or an
// interface on the way to its value, is nil.
func resolveOption[O any](option O, method func(O) O) (resolved O) {
	if any(option) == nil {
		return option
	}
	defer func() { _ = recover() }() // only nil on the way makes the method panic
	return method(option)
}
