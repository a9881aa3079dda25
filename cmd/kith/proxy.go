package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/base/redact"
)

// proxyFlags adds the flags of kith agent for reverse proxies. Call finish after they are parsed.
func proxyFlags(f *pflag.FlagSet, o *httpapi.Options) (finish func() error) {
	var paths []string // of o.Proxies
	f.Func("proxy", "forward HTTP requests for a path, `/path=URL`, or /path=group:NAME to the address in the data of the group's leader; may be repeated", func(text string) error {
		path, target, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("give /path=URL or /path=group:NAME")
		}
		if slices.Contains(paths, path) {
			return fmt.Errorf("%s is given twice", path)
		}
		p, err := httpapi.NewProxy(path, target)
		paths, o.Proxies = append(paths, path), append(o.Proxies, p)
		return err
	})
	open := f.StringArray("proxy-open", nil, "serve this `/path` of --proxy without the token; may be repeated")
	f.BoolVar(&o.ProxyKeepHost, "proxy-keep-host", false, "forward the client's Host header, for servers that compare it with Origin")

	return func() error {
		for _, path := range *open {
			i := slices.Index(paths, path)
			if i < 0 {
				return usageError(fmt.Errorf("--proxy-open: no --proxy has the path %q", redact.Value(path)))
			}
			o.Proxies[i] = o.Proxies[i].Open()
		}
		return nil
	}
}
