package peers

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

const (
	infoCluster    = "cluster"
	maxClusterName = 128 // as in package membership

	clusterRemedy = `remove it, or write "cluster": "NAME" in info and restart all nodes together, ` +
		"because nodes with different labels refuse each other"
)

// Cluster returns the label of the cluster: the string under the key "cluster" of Info, or "" if
// there is none.
//
// The error describes an entry that looks like the label but has no effect, such as "Cluster" with a
// capital, or a number. The label is valid even then. Such an entry is ignored, because a running
// cluster would split if the entry took effect. Nor does it make the list invalid, because the
// cluster would then fail to restart.
func (p *Peers) Cluster() (string, error) {
	if p == nil {
		return "", nil
	}

	label, _ := p.Info[infoCluster].(string)
	if ignored := p.ignoredLabels(); len(ignored) > 0 {
		return label, errors.New(ignored[0].at(position{}).String())
	}
	return label, nil
}

// ignoredLabels returns the entries that are meant as the label of the cluster and have no effect.
func (p *Peers) ignoredLabels() []Fault {
	var ignored []Fault
	add := func(field, why string) {
		f := Fault{Index: -1, Field: field, Problem: "not used as the label of the cluster: " + why, Hint: clusterRemedy}
		ignored = appendFault(ignored, f.at(p.origin.find(field)))
	}

	for _, key := range slices.Sorted(maps.Keys(p.Info)) {
		value := p.Info[key]
		_, isString := value.(string)

		switch {
		case key == infoCluster && !isString && value != nil:
			add("info."+key, "the value must be a string")
		case key == infoCluster:
		case simplify(key) == infoCluster, isString && misspelled([]string{infoCluster}, key) != "":
			add("info."+key, `the key must be exactly "cluster"`)
		}
	}

	for _, m := range p.extra {
		if simplify(m.key) == infoCluster && m.value[0] == '"' {
			add(m.key, "it belongs in info")
		}
	}
	return ignored
}

// info reports what is odd about the metadata of a list.
func (c *checker) info(p *Peers) {
	warn := func(field, problem, hint string) {
		f := Fault{Index: -1, Field: field, Problem: problem, Hint: hint}
		c.warnings = appendFault(c.warnings, f.at(p.origin.find(field)))
	}

	if n, ok := p.Info[infoCount].(float64); ok && n != float64(len(p.Peers)) {
		warn("info", fmt.Sprintf("%s is %v, but the list has %d", infoCount, n, len(p.Peers)), "")
	}
	for _, f := range p.ignoredLabels() {
		c.warnings = appendFault(c.warnings, f)
	}

	// A bad label is not a fault, because the configuration of a node can override it.
	label, _ := p.Info[infoCluster].(string)
	switch {
	case len(label) > maxClusterName || strings.ContainsFunc(label, func(r rune) bool { return !unicode.IsPrint(r) }):
		warn("info.cluster", fmt.Sprintf("%.40q cannot be the label of a cluster", label),
			fmt.Sprintf("use up to %d bytes of printable characters", maxClusterName))
	case label != strings.TrimSpace(label):
		warn("info.cluster", fmt.Sprintf("the space in %q is part of the label", label), "")
	case label == "":
		for _, key := range slices.Sorted(maps.Keys(p.Info)) {
			if name := simplify(key); name == "clustername" || name == "clusterlabel" {
				warn("info."+key, "not used as the label of the cluster", `that is "cluster"`)
			}
		}
	}
}

// nestedKeys records where the keys of info or aws_instance are, as "info.KEY", and which keys are
// repeated.
func (d *decoder) nestedKeys(parent field, o *origin) {
	if parent.raw[0] != '{' {
		return
	}

	fields, _ := d.split(parent.value) // beyond maxMembers, keys have no positions
	o.nested = make(map[string]position, len(fields))
	previous := make(map[string]string, len(fields))
	for _, f := range fields {
		name := keyPosition{parent.key + "." + f.key, d.source.position(f.keyOffset)}
		before, repeated := previous[f.key]
		previous[f.key] = string(f.raw)

		// Info is free-form: people repeat keys such as "comment" on purpose.
		free := parent.key == "info" && f.key != infoCluster
		switch {
		case !repeated:
			o.nested[name.key] = name.position
		case free || before == string(f.raw):
			o.harmless = append(o.harmless, name)
		default:
			o.repeated = append(o.repeated, name)
		}
	}
}
