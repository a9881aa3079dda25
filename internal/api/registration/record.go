// Package registration defines how an instance of a service is stored: as a member of the group
// "service/NAME" whose data is a [Record] in JSON. Programs in other languages write that format,
// so it may only gain fields.
package registration

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Prefix precedes the name of a service in the name of its group.
const Prefix = "service/"

// Limits, in bytes.
const (
	maxName   = 128
	maxHost   = 253
	maxLabels = 4 << 10 // names and values together
	maxReason = 256
	maxRecord = 32 << 10 // leaves room for escapes
)

var (
	serviceName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
	labelName   = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`) // as in Prometheus

	// The last part of a host name is not a number, which excludes mistyped IP addresses.
	hostName = regexp.MustCompile(`^([\w-]{1,63}\.)*[\w-]*[A-Za-z_][\w-]*\.?$`)
)

// Record is the data of an instance.
type Record struct {
	Address string            `json:"address"`
	Labels  map[string]string `json:"labels,omitempty"`
	// Withdrawn is why the instance takes no requests, "" if it does.
	Withdrawn string `json:"withdrawn,omitempty"`
	// Fallback lets callers try a withdrawn instance if no other instance is serving.
	Fallback bool `json:"fallback,omitempty"`
	// Since is when the instance began to serve, or withdrew, by its own clock. It is optional.
	Since time.Time `json:"since,omitzero"`
}

// New returns the record of an instance that serves, with its address in canonical form and a copy
// of the labels. It returns an error if the address or the labels are invalid.
func New(address string, labels map[string]string) (Record, error) {
	canonical, err := parseAddress(address)
	if err != nil {
		return Record{}, fmt.Errorf("the address %.100q %w", address, err)
	}
	if err := checkLabels(labels); err != nil {
		return Record{}, err
	}
	return Record{Address: canonical, Labels: maps.Clone(labels)}, nil
}

// Encode returns the data of the member.
func (r Record) Encode() []byte {
	data, _ := json.Marshal(r) // strings, and the present time, always encode
	return data
}

// Decode returns the record in the data of a member, or an error if the data is not a valid record.
// It ignores unknown fields.
func Decode(data []byte) (Record, error) {
	if len(data) > maxRecord {
		return Record{}, fmt.Errorf("its data has more than %d bytes", maxRecord)
	}

	var stored Record
	if err := json.Unmarshal(data, &stored); err != nil {
		return Record{}, errors.New(`its data is not JSON such as {"address":"host:port","labels":{"name":"text"}}`)
	}

	r, err := New(stored.Address, stored.Labels)
	if stored.Withdrawn != "" {
		r.Withdrawn, r.Fallback = Reason(stored.Withdrawn), stored.Fallback
	}
	if year := stored.Since.UTC().Year(); year > 0 && year < 10000 { // other years cannot be encoded
		r.Since = stored.Since.UTC()
	}
	return r, err
}

// Reason returns a text as a short line that is never empty.
func Reason(text string) string {
	isSpace := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	line := strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), isSpace), " ")

	const more = "..."
	switch {
	case line == "":
		return "no reason given"
	case len(line) > maxReason:
		return strings.ToValidUTF8(line[:maxReason-len(more)], "") + more
	}
	return line
}

// CheckName returns an error if name is not a valid name for a service. Valid names need no escapes
// in URLs.
func CheckName(name string) error {
	if len(name) > maxName || !serviceName.MatchString(name) {
		const format = `the name of a service needs 1 to %d letters, digits, ".", "_" or "-", and begins with a letter or digit`
		return fmt.Errorf(format, maxName)
	}
	return nil
}

// parseAddress returns the canonical form of host:port. The text of an error completes the sentence
// "the address ...".
func parseAddress(address string) (string, error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil || strings.Contains(address, "/") {
		return "", errors.New("is not host:port, such as 10.0.0.7:8080 or [fd00::7]:8080")
	}

	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || port == 0 {
		return "", errors.New("needs a port from 1 to 65535")
	}

	ip, err := netip.ParseAddr(host)
	switch {
	case host == "", ip.Unmap().IsUnspecified():
		return "", errors.New("names no host: give the one that other machines dial, not the one to listen on")
	case ip.Zone() != "":
		return "", errors.New("has a zone, which other machines cannot use")
	case err == nil:
		host = ip.Unmap().String()
	case len(host) > maxHost || !hostName.MatchString(host):
		return "", errors.New("has neither an IP address nor a host name")
	}
	return net.JoinHostPort(strings.ToLower(host), strconv.FormatUint(port, 10)), nil
}

func checkLabels(labels map[string]string) error {
	size := 0
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		value := labels[name]
		if !labelName.MatchString(name) {
			return fmt.Errorf(`the label %.100q needs a name of letters, digits and "_" that does not begin with a digit`, name)
		}
		if !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return fmt.Errorf("the label %.100q has control characters, or is not UTF-8", name)
		}
		size += len(name) + len(value)
	}

	if size > maxLabels {
		return fmt.Errorf("the labels have %d bytes (limit %d)", size, maxLabels)
	}
	return nil
}
