package kithgrpc

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"google.golang.org/grpc/resolver"

	"github.com/kith-go/kith/service"
)

// selector says which instances a target stands for.
type selector struct {
	name   string
	labels url.Values // each has one value
}

// parseTarget returns the selector of a target. The watch checks the name of the service.
func parseTarget(target resolver.Target) (selector, error) {
	if target.URL.Host != "" || target.Endpoint() == "" {
		return selector{}, errors.New("want kith:///NAME, with three slashes")
	}

	labels, err := url.ParseQuery(target.URL.RawQuery)
	if err != nil {
		return selector{}, fmt.Errorf("malformed labels: %w", err)
	}
	for name, values := range labels {
		if len(values) > 1 {
			return selector{}, fmt.Errorf("the label %s is given twice", name)
		}
	}
	return selector{target.Endpoint(), labels}, nil
}

// filter returns the view without the instances that serve and lack a label. They are among the
// withdrawn ones instead, so that a connection stops using them at once.
func (s selector) filter(view service.View) service.View {
	filtered := service.View{Withdrawn: slices.Clone(view.Withdrawn)}
	for _, instance := range view.Instances {
		if s.matches(instance) {
			filtered.Instances = append(filtered.Instances, instance)
		} else {
			filtered.Withdrawn = append(filtered.Withdrawn, instance)
		}
	}
	return filtered
}

func (s selector) matches(instance service.Instance) bool {
	for name := range s.labels {
		if instance.Labels[name] != s.labels.Get(name) {
			return false
		}
	}
	return true
}

// explain returns why a view has no instance for s.
func (s selector) explain(view service.View) error {
	text := "kith: the service " + s.name + " has no instance"
	if len(s.labels) > 0 {
		text += " with " + s.labels.Encode()
	}

	for _, instance := range view.Withdrawn {
		if instance.Address != "" && s.matches(instance) {
			return fmt.Errorf("%s that serves: %s has withdrawn: %s", text, instance.Address, instance.Reason)
		}
	}
	return errors.New(text)
}
