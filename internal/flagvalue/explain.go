package flagvalue

import (
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/spf13/pflag"
)

// Explain returns an error of pflag with what a flag for a number or a boolean expects. It returns other
// errors unchanged. It goes by the type of the flag, because the releases of pflag differ in their causes.
func Explain(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}

	value, flag := invalid.GetValue(), invalid.GetFlag()
	_, isWhole := new(big.Int).SetString(value, 0)

	var remedy string
	switch kind := strings.TrimRight(flag.Value.Type(), "0123456789"); {
	case kind == "bool":
		remedy = "give true or false"
	case kind == "float":
		remedy = "give a number"
	case kind == "uint" && (!isWhole || strings.ContainsAny(value, "+-")):
		remedy = "give a whole number that is not negative"
	case kind == "int" && !isWhole:
		remedy = "give a whole number"
	case kind == "int", kind == "uint":
		remedy = "the number is out of range"
	default:
		return err
	}
	return fmt.Errorf(`invalid argument %q for "--%s" flag: %s`, value, flag.Name, remedy)
}
