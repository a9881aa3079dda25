package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/httpapi"
)

// proxyFlags are the flags of kith agent for reverse proxies.
func proxyFlags(f *pflag.FlagSet, o *httpapi.Options) {
	paths := map[string]bool{}
	f.Func("proxy", "forward HTTP requests for a path, `/path=URL`, or /path=group:NAME to the address in the data of the group's leader; may be repeated", func(text string) error {
		path, target, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("give /path=URL or /path=group:NAME")
		}
		if paths[path] {
			return fmt.Errorf("%s is given twice", path)
		}
		paths[path] = true
		p, err := httpapi.NewProxy(path, target)
		o.Proxies = append(o.Proxies, p)
		return err
	})
	f.BoolVar(&o.ProxyToken, "proxy-token", false, "require the token for these paths, too")
	f.BoolVar(&o.ProxyKeepHost, "proxy-keep-host", false, "forward the client's Host header, for servers that compare it with Origin")
}
