package kithgrpc

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"google.golang.org/grpc/resolver"

	"github.com/kith-go/kith/service"
)

// fallbackOption is a parameter of targets. No label has a dot in its name.
const fallbackOption = "kith.fallback"

// selector says which instances a target stands for.
type selector struct {
	name     string
	labels   url.Values // each has one value
	fallback bool       // use View.Fallback if no instance serves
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

	fallback, err := strconv.ParseBool(cmp.Or(labels.Get(fallbackOption), "true"))
	if err != nil {
		return selector{}, errors.New(fallbackOption + " must be true or false")
	}
	labels.Del(fallbackOption)
	return selector{target.Endpoint(), labels, fallback}, nil
}

// filter returns the view with only the instances that have all labels. It lists the other serving
// instances as withdrawn, so that a connection stops using them at once. If no instance is left and
// s.fallback is set, it uses the fallback instances that have the labels.
func (s selector) filter(view service.View) service.View {
	filtered := service.View{Withdrawn: slices.Clone(view.Withdrawn)}
	for _, instance := range view.Instances {
		if s.matches(instance) {
			filtered.Instances = append(filtered.Instances, instance)
		} else {
			filtered.Withdrawn = append(filtered.Withdrawn, instance)
		}
	}

	if s.fallback && len(filtered.Instances) == 0 {
		filtered.Instances = slices.DeleteFunc(slices.Clone(view.Fallback), func(i service.Instance) bool { return !s.matches(i) })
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
