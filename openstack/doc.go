// Package openstack is a client for OpenStack clouds that stays valid for as long as the program runs.
//
// [Login] takes its settings from [Options], from clouds.yaml or from the OS_* environment variables. The client
// logs in again when its token expires or a service refuses it. Callers notice nothing but the delay:
//
//	client, err := openstack.Login(ctx, openstack.Options{})
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//	for server, err := range client.Servers(ctx) {
//		…
//	}
//
// The context of each call is its time limit. While the identity service or another service cannot be
// reached, a call waits, and repeats its request if that is safe. It does so until its context ends,
// or for a minute if the context has no deadline.
//
// Share one client in the whole program. [Client.Service] returns a gophercloud client for operations
// that this package does not cover. Package [github.com/kith-go/kith/openstack/cluster] gives a kith
// cluster its peers, a floating IP and backups. The command kith-openstack does the same from a
// shell.
//
// # Credentials
//
// Passwords and application credentials work; single sign-on does not. [Options] says which source is used.
//
// The files clouds.yaml, secure.yaml and clouds-public.yaml may also end in .yml or .json, and have up to 4 MiB of
// UTF-8 or UTF-16. They are searched in the current directory, ~/.config/openstack and /etc/openstack, unless
// OS_CLIENT_CONFIG_FILE or OS_CLIENT_SECURE_FILE names them. In an entry of these files:
//
//   - Variables such as OS_PASSWORD fill in the credentials that the entry omits. The entry's user and project always win.
//   - A password or secret in the environment overrides the entry's, unless the environment also names another URL, user
//     or application credential.
//   - OS_REGION_NAME, OS_INTERFACE, OS_CACERT, OS_CERT and OS_KEY override the entry.
//   - The older names tenant_name, tenant_id and endpoint_type work, and so do hyphens for underscores.
//   - API versions and *_endpoint_override are ignored.
//
// # Limits
//
//   - [Client.Servers] omits the servers of a cell that is down.
//   - For files above 62 GiB, raise [UploadOptions].SegmentSize.
//   - Remove segments yourself in a versioned container, and after an upload with an unknown outcome.
//   - A large object that another program has uploaded is verified only if it is a static large object with the header
//     X-Object-Meta-Md5.
package openstack
