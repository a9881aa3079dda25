package openstack

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gophercloud/gophercloud/v2"
)

// CDNContainer is a container whose objects a content delivery network publishes.
type CDNContainer struct {
	Name    string
	Enabled bool
	// TTL is how long the network keeps copies of the objects.
	TTL time.Duration
	// URL is the base URL of the published objects. Append an object's name to it.
	URL string
}

// EnableCDN publishes the objects of a container in the provider's content delivery network, and
// returns their URL. The network keeps copies for ttl, which is rounded to seconds; 0 means the
// provider's default. Content delivery networks are an extension of some providers, such as
// Rackspace. Other providers have no endpoint for them.
func (c *Client) EnableCDN(ctx context.Context, container string, ttl time.Duration) (url string, err error) {
	header := map[string]string{"X-Cdn-Enabled": "True"}
	if ttl > 0 {
		header["X-Ttl"] = strconv.Itoa(int(ttl.Round(time.Second).Seconds()))
	}
	resp, err := c.cdn(ctx, "enable CDN for container "+container, http.MethodPut, objectPath(container, ""),
		&gophercloud.RequestOpts{MoreHeaders: header})
	if err != nil {
		return "", err
	}
	return resp.Header.Get("X-Cdn-Uri"), nil
}

// DisableCDN undoes [Client.EnableCDN]. Copies stay public until their TTL has passed.
func (c *Client) DisableCDN(ctx context.Context, container string) error {
	_, err := c.cdn(ctx, "disable CDN for container "+container, http.MethodPost, objectPath(container, ""),
		&gophercloud.RequestOpts{
			MoreHeaders: map[string]string{"X-Cdn-Enabled": "False"},
			OkCodes:     []int{http.StatusCreated, http.StatusAccepted, http.StatusNoContent},
		})
	return err
}

// CDNContainers lists the containers that were ever published. After an error, the iteration ends.
func (c *Client) CDNContainers(ctx context.Context) iter.Seq2[CDNContainer, error] {
	return func(yield func(CDNContainer, error) bool) {
		// Providers differ: some send true and others "true", and the URL's field has two names.
		var entries []struct {
			Name    string
			Enabled json.RawMessage `json:"cdn_enabled"`
			TTL     int64
			URI     string `json:"cdn_uri"`
			HPURI   string `json:"x-cdn-uri"`
		}
		_, err := c.cdn(ctx, "list CDN containers", http.MethodGet, "?format=json", &gophercloud.RequestOpts{
			JSONResponse: &entries,
			OkCodes:      []int{http.StatusOK, http.StatusNonAuthoritativeInfo, http.StatusNoContent},
		})
		if err != nil && !errors.Is(err, ErrNotFound) { // 404 means that no container was ever published
			yield(CDNContainer{}, err)
			return
		}
		for _, e := range entries {
			container := CDNContainer{Name: e.Name, TTL: time.Duration(e.TTL) * time.Second, URL: e.URI + e.HPURI}
			container.Enabled = strings.EqualFold(strings.Trim(string(e.Enabled), `"`), "true")
			if !yield(container, nil) {
				return
			}
		}
	}
}

// cdn sends a request to the service that manages the content delivery network.
func (c *Client) cdn(ctx context.Context, op, method, path string, opts *gophercloud.RequestOpts) (*http.Response, error) {
	service, err := c.service(ctx, "cdn")
	if err != nil {
		return nil, wrap(op, err)
	}
	resp, err := service.Request(ctx, method, strings.TrimSuffix(service.Endpoint, "/")+path, opts)
	return resp, wrap(op, err)
}

// newCDN creates a client for the service that manages the content delivery network. Each provider has a service
// type of its own.
func newCDN(provider *gophercloud.ProviderClient, eo gophercloud.EndpointOpts) (*gophercloud.ServiceClient, error) {
	eo.Type, eo.Aliases = "hpext:cdn", []string{"rax:object-cdn"}
	endpoint, err := provider.EndpointLocator(eo)
	return &gophercloud.ServiceClient{ProviderClient: provider, Endpoint: endpoint, Type: "cdn"}, err
}
