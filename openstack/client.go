package openstack

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
)

// Client is a connection to an OpenStack cloud that logs in again by itself. It is safe for concurrent use, by
// thousands of goroutines. Create it with [Login].
type Client struct {
	session *session
	base    *http.Transport // nil if the caller supplied a transport
	http    http.Client
}

// Login logs in to a cloud and returns a client for it. It waits while the identity service cannot be reached,
// until ctx ends, or for a minute if ctx has no deadline. If the service refuses the credentials, Login fails at
// once with [ErrCredentials]. If no credentials are given, it fails with [ErrNoCredentials].
//
// The client does not depend on ctx after Login has returned. Call [Client.Close] when it is not needed any more.
func Login(ctx context.Context, opts Options) (*Client, error) {
	settings, err := opts.settings()
	if err != nil {
		return nil, err
	}
	c := &Client{}
	transport := opts.Transport
	if t, ok := transport.(*http.Transport); transport == nil || ok && t == nil {
		c.base = http.DefaultTransport.(*http.Transport).Clone()
		c.base.MaxIdleConnsPerHost = c.base.MaxIdleConns
		c.base.TLSClientConfig = settings.tls
		transport = c.base
	}
	logger := cmp.Or(opts.Logger, slog.Default())
	c.session = newSession(settings, transport, logger)
	c.http.Transport = &authTransport{session: c.session, next: transport, logger: logger}
	if _, err := c.session.token(ctx, ""); err != nil {
		c.Close()
		return nil, wrap(opLogin, err)
	}
	return c, nil
}

// Close ends a login in progress and closes idle connections. Calls that need a new token fail with [ErrClosed]
// from now on.
func (c *Client) Close() error {
	c.session.close()
	if c.base != nil {
		c.base.CloseIdleConnections()
	}
	return nil
}

// Service returns gophercloud's client for a service, for example "compute" or "network". It shares
// the login of c: its requests wait for a new token within their contexts, and are retried with the
// new token if the service has refused the old token. It is safe for concurrent use if the caller
// does not change it.
//
// For services that this method does not know, pass the ProviderClient of any result to gophercloud's constructors.
//
// The endpoint comes from the service catalogue at the time of the call. Call Service each time
// rather than keep the result for days. Service seldom needs the network.
func (c *Client) Service(ctx context.Context, serviceType string) (*gophercloud.ServiceClient, error) {
	client, err := c.service(ctx, serviceType)
	return client, wrap("find the service "+serviceType, err)
}

// service is Service with errors that do not name the operation.
func (c *Client) service(ctx context.Context, serviceType string) (*gophercloud.ServiceClient, error) {
	create, ok := services[serviceType]
	if !ok {
		return nil, errors.New("unknown service type")
	}
	token, err := c.session.token(ctx, "")
	if err != nil {
		return nil, err
	}
	if client, ok := token.services.Load(serviceType); ok {
		return client.(*gophercloud.ServiceClient), nil
	}
	provider := &gophercloud.ProviderClient{TokenID: placeholder, HTTPClient: c.http}
	locate := func(ctx context.Context) gophercloud.EndpointLocator {
		return func(eo gophercloud.EndpointOpts) (string, error) { return token.endpoint(ctx, provider, eo) }
	}
	provider.EndpointLocator = locate(ctx)
	client, err := create(provider, c.session.settings.endpoint)
	if err != nil {
		return nil, err
	}
	provider.EndpointLocator = locate(context.Background()) // for constructors that the caller uses
	token.services.Store(serviceType, client)
	return client, nil
}

// services are the service types that [Client.Service] accepts.
var services = map[string]func(*gophercloud.ProviderClient, gophercloud.EndpointOpts) (*gophercloud.ServiceClient, error){
	"block-storage": openstack.NewBlockStorageV3,
	"compute":       openstack.NewComputeV2,
	"dns":           openstack.NewDNSV2,
	"image":         openstack.NewImageV2,
	"load-balancer": openstack.NewLoadBalancerV2,
	"network":       openstack.NewNetworkV2,
	"object-store":  openstack.NewObjectStorageV1,
	"cdn":           newCDN,
}
