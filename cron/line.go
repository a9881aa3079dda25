package cron

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/quantity"
	"github.com/kith-go/kith/internal/base/textfile"
)

// callSpec is the JSON of a line.
type callSpec struct {
	Function string          `json:"func"`
	Args     json.RawMessage `json:"args"`

	Name        string   `json:"name"`
	Timeout     duration `json:"timeout"`
	CatchUp     duration `json:"catch_up"`
	Delay       delay    `json:"delay"`
	Overlap     bool     `json:"overlap"`
	AtLeastOnce bool     `json:"at_least_once"`

	User   json.RawMessage `json:"user"`   // ignored
	Source json.RawMessage `json:"source"` // ignored
}

type duration time.Duration

// UnmarshalText implements [encoding.TextUnmarshaler].
func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := quantity.Duration(string(text))
	if err != nil {
		return fmt.Errorf(`%.40q is not a duration such as "90s", "10m" or "24h"`, text)
	}
	*d = duration(parsed)
	return nil
}

// delay is a duration, or a number of milliseconds as in Cerbas.
type delay duration

// UnmarshalJSON implements [json.Unmarshaler].
func (d *delay) UnmarshalJSON(value []byte) error {
	if value[0] == '"' {
		return json.Unmarshal(value, (*duration)(d))
	}

	var ms float64
	if json.Unmarshal(value, &ms) != nil || math.Abs(ms) >= math.MaxInt64/float64(time.Millisecond) {
		return errors.New(`"delay" must be a number of milliseconds, or a duration such as "30s"`)
	}
	*d = delay(ms * float64(time.Millisecond))
	return nil
}

// parseLine returns the job of a line. The argument zone, if not empty, is the time zone for a line
// that names none.
func parseLine(line, zone string, options []Option) (*job, error) {
	if !utf8.ValidString(line) {
		return nil, errors.New("the line is not UTF-8: save the file as UTF-8")
	}
	if strings.Contains(line, "\x1b") {
		return nil, errors.New("the line contains escape codes of a terminal, such as colors: remove them")
	}

	schedule, text, found := strings.Cut(line, "|")
	if !found {
		return nil, explain(errors.New(`no "|" between the schedule and the call`), line)
	}
	c, err := parseCall(textfile.Trim(text))
	if err != nil {
		return nil, fmt.Errorf("the call is not valid: %w", err)
	}

	schedule = textfile.Trim(schedule)
	if zone != "" && !namesZone(schedule) {
		schedule = zoneVariable + "=" + zone + " " + schedule
	}
	return newJob(schedule, c.Function, compact(c.Args), append(slices.Clip(options), c.apply))
}

// apply is an Option that sets what the line says.
func (c callSpec) apply(j *job) {
	j.name = c.Name
	j.overlap = j.overlap || c.Overlap
	j.atLeastOnce = j.atLeastOnce || c.AtLeastOnce
	j.timeLimit = cmp.Or(time.Duration(c.Timeout), j.timeLimit)
	j.catchUp = cmp.Or(time.Duration(c.CatchUp), j.catchUp)
	j.delay = cmp.Or(time.Duration(c.Delay), j.delay)
}

// parseCall reads one JSON object, which a comment may follow.
func parseCall(text string) (c callSpec, err error) {
	var value json.RawMessage
	decoder := json.NewDecoder(strings.NewReader(text))
	switch err := decoder.Decode(&value); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return c, explain(errors.New("it is incomplete"), text)
	case err != nil:
		return c, cmp.Or(withoutPosition(textfile.CheckJSONSyntax([]byte(text))), err)
	case value[0] != '{':
		return c, errors.New(`it must be an object, such as {"func": "backup"}`)
	}

	if rest := textfile.Trim(text[decoder.InputOffset():]); rest != "" && rest[0] != '#' {
		return c, errors.New("text after the end")
	}
	if err := textfile.CheckJSON(value, "args"); err != nil {
		return c, withoutPosition(err)
	}

	decoder = json.NewDecoder(bytes.NewReader(value))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&c)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		wanted := map[string]string{"bool": "true or false", "string": "a string"}[wrong.Type.String()]
		err = fmt.Errorf("%q must be %s", wrong.Field, cmp.Or(wanted, `a duration such as "90s"`))
	}
	return c, err
}

// withoutPosition removes lines and columns from an error about a part of a line.
func withoutPosition(err error) error {
	e, ok := errors.AsType[*textfile.Error](err)
	if !ok {
		return err
	}

	short := &textfile.Error{Problem: e.Problem, Hint: e.Hint, Err: e.Err}
	if errors.Is(e, textfile.ErrRepeated) {
		short.Hint = "keep one"
	}
	return short
}

// explain looks in text for a confusable character that may have caused err, and adds it to the
// error.
func explain(err error, text string) error {
	if character := textfile.Confusable(text); character != "" {
		return fmt.Errorf("%w; it contains %s", err, character)
	}
	return err
}

// compact removes white space, so that the same call on several nodes is one job.
func compact(text json.RawMessage) []byte {
	var out bytes.Buffer
	if len(text) > 0 && json.Compact(&out, text) != nil {
		return text
	}
	return out.Bytes()
}
