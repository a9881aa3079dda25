package kv

import "fmt"

// optionValue is the method of a Condition, a Lifetime and a Bound that returns the value. Pointers
// to these types have it too, and so have the structs that embed them.
type optionValue interface{ value() AddOption }

func (c Condition) value() AddOption { return c }
func (l Lifetime) value() AddOption  { return l }
func (b Bound) value() AddOption     { return b }

// resolveOption returns the Condition, Lifetime or Bound that a SetOption or an AddOption points to
// or embeds, and nil if a pointer on the way is nil. It returns any other option as it is.
func resolveOption(option any) (resolved any) {
	switch o := option.(type) {
	case Condition, Lifetime, Bound:
	case optionValue:
		defer func() { _ = recover() }() // only a nil pointer makes value panic
		return o.value()
	}
	return option
}

// unknownOption returns the error for an option that resolveOption cannot resolve, such as a struct
// that embeds the interface.
func unknownOption(option any) error {
	return fmt.Errorf("%w: an option of type %T; pass the option that it contains", ErrInvalid, option)
}
