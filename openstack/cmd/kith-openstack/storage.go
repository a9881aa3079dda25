package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/openstack"
)

func (a *app) containerList() *cobra.Command {
	return a.command("list", "List the containers", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.Containers(a.ctx), "NAME OBJECTS BYTES",
			func(c openstack.Container) []any {
				return []any{c.Name, c.Objects, c.Bytes}
			})
	})
}

func (a *app) containerCreate() *cobra.Command {
	var header []string
	cmd := a.command("create NAME...", "Create containers", cobra.MinimumNArgs(1), func(args []string) error {
		headers, err := parseHeaders(header)
		for _, name := range args {
			if err == nil {
				err = a.client.CreateContainer(a.ctx, name, headers)
			}
		}
		return err
	})
	headerFlag(cmd, &header)
	return cmd
}

func (a *app) containerDelete() *cobra.Command {
	return a.command("delete NAME...", "Delete empty containers", cobra.MinimumNArgs(1), each(a, (*openstack.Client).DeleteContainer))
}

func (a *app) objectList() *cobra.Command {
	return a.command("list CONTAINER[/PREFIX]", "List the objects in a container", cobra.ExactArgs(1), func(args []string) error {
		container, prefix, _ := strings.Cut(args[0], "/")
		return printList(a, a.client.Objects(a.ctx, container, prefix), "NAME BYTES TYPE MODIFIED",
			func(o openstack.Object) []any {
				return []any{o.Name, o.Size, o.ContentType, o.Modified}
			})
	})
}

func (a *app) objectUpload() *cobra.Command {
	var opts openstack.UploadOptions
	var header []string
	var segmentSize int64
	cmd := a.command("upload FILE CONTAINER[/NAME]", "Upload a file, or standard input if FILE is -", cobra.ExactArgs(2),
		func(args []string) (err error) {
			if opts.Header, err = parseHeaders(header); err != nil {
				return err
			}
			container, name, _ := strings.Cut(args[1], "/")
			if name == "" || strings.HasSuffix(name, "/") {
				name += filepath.Base(args[0])
			}
			input, size := a.stdin, int64(0)
			if args[0] != "-" {
				file, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer file.Close()
				if info, err := file.Stat(); err == nil {
					size = info.Size()
				}
				input = file
			}
			opts.SegmentSize = segmentSize << 20
			opts.Progress = a.progress(size)
			_, err = a.client.Upload(a.ctx, container, name, input, opts)
			return err
		})
	headerFlag(cmd, &header)
	flags := cmd.Flags()
	flags.StringVar(&opts.ContentType, "type", "", "the content type (default: detected)")
	flags.Int64Var(&segmentSize, "segment-size", 64, "store larger files in segments of this number of MiB")
	flags.BoolVar(&opts.Resume, "resume", false, "continue an interrupted upload, and leave segments for the next one if this one fails")
	return cmd
}

// progress returns a function that prints the progress of an upload, at most once a second, or nil if standard
// error is not a terminal.
func (a *app) progress(size int64) func(int64) {
	file, ok := a.stderr.(*os.File)
	if !ok {
		return nil
	}
	if info, err := file.Stat(); err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return nil
	}
	ticks := time.NewTicker(time.Second)
	return func(sent int64) {
		select {
		case <-ticks.C:
			fmt.Fprintf(file, "%d of %d MiB\n", sent>>20, size>>20)
		default:
		}
	}
}

func (a *app) objectDownload() *cobra.Command {
	return a.command("download CONTAINER/NAME [FILE]", "Download an object, to standard output if FILE is -",
		cobra.MatchAll(cobra.RangeArgs(1, 2), isObject),
		func(args []string) error {
			container, name, _ := strings.Cut(args[0], "/")
			target := filepath.Base(filepath.FromSlash(name))
			if len(args) == 2 {
				target = args[1]
			}
			object, err := a.client.OpenObject(a.ctx, container, name)
			if err != nil {
				return err
			}
			defer object.Close()
			if target == "-" {
				_, err := io.Copy(a.stdout, object)
				return err
			}
			return save(target, object)
		})
}

// save writes everything that r returns to a file, which appears when it is complete. A new file
// gets mode 0600; an existing file keeps its permissions, owner and ACL.
func save(name string, r io.Reader) error {
	var perm os.FileMode
	if _, err := os.Stat(name); errors.Is(err, os.ErrNotExist) {
		perm = 0o600
	}

	return safefile.ReplaceWith(name, perm, func(file *os.File) error {
		_, err := io.Copy(file, r)
		return err
	})
}

func (a *app) objectCopy() *cobra.Command {
	var header []string
	cmd := a.command("copy CONTAINER/NAME CONTAINER/NAME", "Copy an object within the cloud",
		cobra.MatchAll(cobra.ExactArgs(2), areObjects),
		func(args []string) error {
			headers, err := parseHeaders(header)
			if err != nil {
				return err
			}
			container, name, _ := strings.Cut(args[0], "/")
			toContainer, toName, _ := strings.Cut(args[1], "/")
			return a.client.CopyObject(a.ctx, container, name, toContainer, toName, headers)
		})
	headerFlag(cmd, &header)
	return cmd
}

func (a *app) objectDelete() *cobra.Command {
	return a.command("delete CONTAINER/NAME...", "Delete objects",
		cobra.MatchAll(cobra.MinimumNArgs(1), areObjects),
		each(a, func(client *openstack.Client, ctx context.Context, arg string) error {
			container, name, _ := strings.Cut(arg, "/")
			return client.DeleteObject(ctx, container, name)
		}))
}

func (a *app) cdnList() *cobra.Command {
	return a.command("list", "List the containers that were ever published", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.CDNContainers(a.ctx), "NAME ENABLED TTL URL",
			func(c openstack.CDNContainer) []any {
				return []any{c.Name, c.Enabled, c.TTL, c.URL}
			})
	})
}

func (a *app) cdnEnable() *cobra.Command {
	var ttl time.Duration
	cmd := a.command("enable CONTAINER", "Publish the objects of a container and print their URL", cobra.ExactArgs(1),
		func(args []string) error {
			url, err := a.client.EnableCDN(a.ctx, args[0], ttl)
			if err != nil {
				return err
			}
			return a.printItem(openstack.CDNContainer{Name: args[0], Enabled: true, TTL: ttl, URL: url}, url)
		})
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "how long the network keeps copies, for example 24h (default: that of the provider)")
	return cmd
}

func (a *app) cdnDisable() *cobra.Command {
	return a.command("disable CONTAINER...", "Publish the objects of containers no longer", cobra.MinimumNArgs(1),
		each(a, (*openstack.Client).DisableCDN))
}

// isObject checks that the first argument is CONTAINER/NAME.
func isObject(cmd *cobra.Command, args []string) error { return areObjects(cmd, args[:1]) }

// areObjects checks that all arguments are CONTAINER/NAME.
func areObjects(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if container, name, _ := strings.Cut(arg, "/"); container == "" || name == "" {
			return fmt.Errorf("%q is not an object: want CONTAINER/NAME", arg)
		}
	}
	return nil
}

func headerFlag(cmd *cobra.Command, header *[]string) {
	cmd.Flags().StringArrayVar(header, "header", nil,
		"a header of the Object Storage API, for example \"X-Delete-After: 3600\"; can be repeated")
}

// headerName matches the names that HTTP allows.
var headerName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")

func parseHeaders(lines []string) (map[string]string, error) {
	header := map[string]string{}
	for i, line := range lines {
		name, value, ok := strings.Cut(line, ":")
		name = strings.TrimSpace(name)
		if !ok || !headerName.MatchString(name) { // the line is not shown: it may hold a key
			return nil, fmt.Errorf("--header number %d is not a header: want NAME: VALUE", i+1)
		}
		header[name] = strings.TrimSpace(value)
	}
	return header, nil
}
