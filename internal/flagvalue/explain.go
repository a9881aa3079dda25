package flagvalue

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/pflag"
)

// Explain returns an error of pflag with what the flag expects in place of the text of package
// strconv. It returns other errors unchanged.
func Explain(err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	number, isNumber := errors.AsType[*strconv.NumError](err)
	if !ok || !isNumber {
		return err
	}

	remedy := "give a whole number"
	switch {
	case errors.Is(number, strconv.ErrRange):
		remedy = "the number is out of range"
	case number.Func == "ParseBool":
		remedy = "give true or false"
	case number.Func == "ParseFloat":
		remedy = "give a number"
	case number.Func == "ParseUint":
		remedy = "give a whole number that is not negative"
	}
	return fmt.Errorf(`invalid argument %q for "--%s" flag: %s`, invalid.GetValue(), invalid.GetFlag().Name, remedy)
}
