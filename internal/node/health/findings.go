package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kith-go/kith/kithtype"
)

// kind has the properties that all findings with one code share. The comment on each kind is also
// its row in the manual.
type kind struct {
	code    string // never changes: alerts depend on it
	level   string
	about   string
	effects effects
}

const (
	problem = kithtype.LevelProblem
	warning = kithtype.LevelWarning
	notice  = kithtype.LevelNotice // has no effects
)

// effects are what a finding does to the node that has it. Problems and warnings fail kith doctor.
type effects uint8

const (
	unhealthy effects = 1 << iota // it is in Status.Problems, and fails kith status
	unready                       // it fails /readyz
	impairs                       // /readyz fails at once, without trying a read
)

// Values of Finding.About.
const (
	aboutNodes       = "nodes" // the node itself; kith doctor repeats these with its name
	aboutClocks      = "clocks"
	aboutConnections = "connections"
	aboutDisks       = "disks"
	aboutFiles       = "files"
	aboutFleet       = "fleet"
	aboutKey         = "key"
	aboutLoad        = "load"
	aboutMembers     = "members"
	aboutMemory      = "memory"
	aboutQuorum      = "quorum"
	aboutQuota       = "quota"
	aboutServices    = "services"
	aboutSessions    = "sessions"
	aboutShards      = "shards"
	aboutVersions    = "versions"
	aboutZones       = "zones"
	aboutDNS         = "DNS"
	aboutMachine     = "this machine"
	aboutPeersFile   = "peers file"
)

// maxShardProblems limits the problems with shards in Status.Problems.
const maxShardProblems = 10

// Findings are the result of [Diagnose].
type Findings []Finding

// List returns the findings in the type of the API. See also [SplitNotices].
func (all Findings) List() (list []kithtype.Finding) {
	for _, f := range all {
		list = append(list, f.Finding)
	}
	return list
}

// Problems returns the value of Status.Problems.
func (all Findings) Problems() []string {
	all = all.where(func(f Finding) bool { return f.effects&unhealthy != 0 })
	others := all.where(func(f Finding) bool { return f.About != aboutShards }).texts()
	shards := all.where(func(f Finding) bool { return f.About == aboutShards }).texts()

	if more := len(shards) - maxShardProblems; more > 0 {
		shards = append(shards[:maxShardProblems], fmt.Sprintf("there are %d more problems with shards: `kith doctor` lists them", more))
	}
	return append(others, shards...)
}

// HasProblemWithOthers reports whether Status.Problems has a finding that is not about the node itself.
func (all Findings) HasProblemWithOthers() bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.effects&unhealthy != 0 && f.About != aboutNodes })
}

// Own returns the texts of one level about the node itself: Checkup.Faults or Checkup.Warnings.
func (all Findings) Own(level string) []string {
	return all.where(func(f Finding) bool { return f.About == aboutNodes && f.Level == level }).texts()
}

// Impairment returns why the node is not ready even if a read succeeds, or "".
func (all Findings) Impairment() string {
	for _, f := range all {
		if f.effects&impairs != 0 {
			return advice{text: f.Remedy}.after(cmp.Or(f.Detail, f.Cause)).text
		}
	}
	return ""
}

func (all Findings) where(match func(Finding) bool) Findings {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !match(f) })
}

func (all Findings) texts() (texts []string) {
	for _, f := range all {
		texts = append(texts, f.Text)
	}
	return texts
}

// Healthy reports whether all findings have the level OK, or are notices.
func Healthy(findings []kithtype.Finding) bool {
	return !slices.ContainsFunc(findings, func(f kithtype.Finding) bool { return Finding{Finding: f}.wrong() })
}
