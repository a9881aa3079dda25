package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/internal/base/flagvalue"
	"github.com/kith-go/kith/openstack"
)

func (a *app) serverList() *cobra.Command {
	return a.command("list", "List the servers of the project", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.Servers(a.ctx), "ID NAME STATUS ADDRESSES",
			func(s openstack.Server) []any {
				var addresses []string
				for _, address := range s.Addresses {
					addresses = append(addresses, address.IP.String())
				}
				return []any{s.ID, s.Name, s.Status, strings.Join(addresses, ",")}
			})
	})
}

func (a *app) serverCreate() *cobra.Command {
	var opts openstack.ServerOptions
	var userData string
	cmd := a.command("create NAME --flavor ID --image ID", "Create a server and print its ID", cobra.ExactArgs(1),
		func(args []string) error {
			opts.Name = args[0]
			if userData != "" {
				var err error
				if opts.UserData, err = os.ReadFile(userData); err != nil {
					return err
				}
			}
			server, err := a.client.CreateServer(a.ctx, opts)
			if err != nil {
				return err
			}
			return a.printItem(server, server.ID)
		})
	flags := cmd.Flags()
	flags.StringVar(&opts.FlavorID, "flavor", "", "the size, as \"flavor list\" shows it")
	flags.StringVar(&opts.ImageID, "image", "", "the disk image, as \"image list\" shows it")
	flags.Var(flagvalue.List(&opts.NetworkIDs), "network", "the ID of a network to connect; can be repeated")
	flags.Var(flagvalue.List(&opts.SecurityGroups), "security-group", "a security group; can be repeated")
	flags.StringVar(&opts.KeyName, "key", "", "the key pair for SSH")
	flags.StringVar(&opts.AvailabilityZone, "zone", "", "the availability zone")
	flags.Var(flagvalue.Pairs(&opts.Metadata), "metadata", "metadata as KEY=VALUE; can be repeated")
	flags.StringVar(&userData, "user-data", "", "a file for cloud-init, for example a shell script")
	cmd.MarkFlagRequired("flavor")
	return cmd
}

func (a *app) serverDelete() *cobra.Command {
	return a.command("delete ID...", "Delete servers", cobra.MinimumNArgs(1), each(a, (*openstack.Client).DeleteServer))
}

func (a *app) imageList() *cobra.Command {
	return a.command("list", "List the images that the project can use", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.Images(a.ctx), "ID NAME STATUS SIZE",
			func(i openstack.Image) []any {
				return []any{i.ID, i.Name, i.Status, i.Size}
			})
	})
}

func (a *app) flavorList() *cobra.Command {
	return a.command("list", "List the flavors of the cloud", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.Flavors(a.ctx), "ID NAME CPUS RAM DISK",
			func(f openstack.Flavor) []any {
				return []any{f.ID, f.Name, f.CPUs, fmt.Sprint(f.RAM, " MiB"), fmt.Sprint(f.Disk, " GiB")}
			})
	})
}

func (a *app) volumeList() *cobra.Command {
	return a.command("list", "List the volumes of the project", cobra.NoArgs, func(_ []string) error {
		return printList(a, a.client.Volumes(a.ctx), "ID NAME STATUS SIZE",
			func(v openstack.Volume) []any {
				return []any{v.ID, v.Name, v.Status, fmt.Sprint(v.Size, " GiB")}
			})
	})
}

func (a *app) volumeCreate() *cobra.Command {
	var opts openstack.VolumeOptions
	cmd := a.command("create NAME --size GIB", "Create a volume and print its ID", cobra.ExactArgs(1),
		func(args []string) error {
			opts.Name = args[0]
			volume, err := a.client.CreateVolume(a.ctx, opts)
			if err != nil {
				return err
			}
			return a.printItem(volume, volume.ID)
		})
	flags := cmd.Flags()
	flags.IntVar(&opts.Size, "size", 0, "the size in GiB")
	flags.StringVar(&opts.Type, "type", "", "the volume type")
	flags.StringVar(&opts.ImageID, "image", "", "the disk image that the volume starts with")
	flags.StringVar(&opts.AvailabilityZone, "zone", "", "the availability zone")
	cmd.MarkFlagRequired("size")
	return cmd
}

func (a *app) volumeDelete() *cobra.Command {
	return a.command("delete ID...", "Delete volumes", cobra.MinimumNArgs(1), each(a, (*openstack.Client).DeleteVolume))
}
