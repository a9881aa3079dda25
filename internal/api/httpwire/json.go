package httpwire

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"errors"
	"fmt"
)

// JSON makes encoding/json/v2 write and accept what encoding/json does. It only saves the pass in which
// that package checks the syntax before it decodes.
var JSON = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false))

// DecodeStrict decodes a JSON object without unknown fields.
func DecodeStrict(text []byte, v any) error {
	dec := jsonv1.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()

	err := dec.Decode(v)
	wrong, ok := errors.AsType[*jsonv1.UnmarshalTypeError](err)
	switch {
	case !ok:
		return err
	case wrong.Field == "":
		return fmt.Errorf(`expected an object with "if", "then" and "else", not a JSON %s`, wrong.Value)
	}
	return fmt.Errorf("%q cannot be a JSON %s", wrong.Field, wrong.Value)
}

// Convert encodes src as JSON, and decodes the result into dst.
func Convert(src, dst any) error {
	data, err := jsonv1.Marshal(src)
	if err != nil {
		return err
	}
	return jsonv1.Unmarshal(data, dst)
}
