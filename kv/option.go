package kv

// Each of these methods returns its receiver. Go promotes the method to a pointer to an option, and
// to a struct that embeds an option or its interface. So calling the method always yields the plain
// Condition, Lifetime or Bound.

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
	defer func() { _ = recover() }() // the method panics only if it reaches a nil pointer or interface
	return method(option)
}
