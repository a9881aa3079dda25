package kithgrpc

import (
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/service"
)

func TestChoice(t *testing.T) {
	instances := func(addresses string) (all []service.Instance) {
		for address := range strings.FieldsSeq(addresses) {
			all = append(all, service.Instance{Address: address})
		}
		return all
	}

	var c choice
	for _, step := range []struct {
		second                   int64
		serving, withdrawn, want string
	}{
		{0, "", "", ""},
		{1, "a b c", "", "a b c"},
		{2, "a b", "", "a b"},
		{3, "", "", "a b"},
		{4, "", "a", "b"},
		{12, "", "", "b"},
		{13, "", "", ""},
		{14, "a", "b", "a"},
		{15, "", "a b", ""},
		{16, "", "", ""},
	} {
		c = c.next(service.View{Instances: instances(step.serving), Withdrawn: instances(step.withdrawn)}, time.Unix(step.second, 0))
		if got := strings.Join(c.addresses, " "); got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}
