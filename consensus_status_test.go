package kith

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"testing/quick"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// TestStructsMatchKithtype checks that a field is never added to only one of the two packages.
func TestStructsMatchKithtype(t *testing.T) {
	for own, shared := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[Status]():            reflect.TypeFor[kithtype.Status](),
		reflect.TypeFor[MissingPeer]():       reflect.TypeFor[kithtype.MissingPeer](),
		reflect.TypeFor[ConsensusStatus]():   reflect.TypeFor[kithtype.ConsensusStatus](),
		reflect.TypeFor[ConsensusMember]():   reflect.TypeFor[kithtype.ConsensusMember](),
		reflect.TypeFor[ConsensusObserver](): reflect.TypeFor[kithtype.ConsensusObserver](),
		reflect.TypeFor[Counts]():            reflect.TypeFor[kithtype.Counts](),
		reflect.TypeFor[Checkup]():           reflect.TypeFor[kithtype.Checkup](),
		reflect.TypeFor[PeerCheckup]():       reflect.TypeFor[kithtype.PeerCheckup](),
		reflect.TypeFor[PortCheckup]():       reflect.TypeFor[kithtype.PortCheckup](),
		reflect.TypeFor[TimelineEvent]():     reflect.TypeFor[kithtype.TimelineEvent](),
		reflect.TypeFor[Limits]():            reflect.TypeFor[kithtype.Limits](),
	} {
		if a, b := encodedFields(own), encodedFields(shared); a != b {
			t.Errorf("%v has\n%s\n%v has\n%s", own, a, shared, b)
		}
	}
}

// encodedFields describes the fields of a struct that JSON has, without package names.
func encodedFields(t reflect.Type) string {
	var text strings.Builder
	for f := range t.Fields() {
		if f.Tag.Get("json") != "-" {
			fmt.Fprintln(&text, f.Name, f.Type, f.Tag)
		}
	}
	return strings.NewReplacer("kith.", "", "kithtype.", "").Replace(text.String())
}

func TestConsensusStatusCopiesEveryField(t *testing.T) {
	shared := filled(kithtype.ConsensusStatus{Ticked: time.Now()})
	checkCopied(t, shared, *newConsensusStatus(&shared))
}

func TestCheckupCopiesEveryField(t *testing.T) {
	status := filled(kithtype.Status{
		Started:     time.Now(),
		PeersLoaded: time.Now(),
		ControlAddr: netip.MustParseAddrPort("10.0.0.1:7000"),
		Missing:     make([]kithtype.MissingPeer, 1),
		Backup:      new(kithtype.BackupStatus),
	})
	shared := filled(kithtype.Checkup{Status: status, Consensus: new(kithtype.ConsensusStatus), Time: time.Now()})
	checkCopied(t, shared, new(Node).newCheckup(shared))
}

// filled returns s with random values in the fields that are zero.
func filled[T any](s T) T {
	random := rand.New(rand.NewSource(1))
	for f, v := range reflect.ValueOf(&s).Elem().Fields() {
		for v.IsZero() || v.Kind() == reflect.Slice && v.Len() == 0 {
			value, _ := quick.Value(f.Type, random)
			v.Set(value)
		}
	}
	return s
}

func checkCopied[S, O any](t *testing.T, shared S, own O) {
	for f, v := range reflect.ValueOf(shared).Fields() {
		got, _ := json.Marshal(reflect.ValueOf(own).FieldByName(f.Name).Interface())
		want, _ := json.Marshal(v.Interface())
		if string(got) != string(want) {
			t.Errorf("%s is %s, want %s", f.Name, got, want)
		}
	}
}
