package cloudtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// network holds ports and floating IPs. Cloud.mu guards it.
type network struct {
	ports     map[string]string // ID → fixed IP
	floating  []*FloatingIP
	noIfMatch bool
}

func (c *Cloud) networkRoutes() {
	c.ports = map[string]string{}
	base := services["network"] + "/v2.0"
	c.mux.HandleFunc("GET "+base+"/extensions/{alias}", c.showExtension)
	c.mux.HandleFunc("GET "+base+"/ports", c.listPorts)
	c.mux.HandleFunc("GET "+base+"/floatingips", c.listFloatingIPs)
	c.mux.HandleFunc("PUT "+base+"/floatingips/{id}", c.updateFloatingIP)
}

// FloatingIP is a floating IP and its history.
type FloatingIP struct {
	ID          string  `json:"id"`
	Address     string  `json:"floating_ip_address"`
	Description string  `json:"description"`
	PortID      *string `json:"port_id"`
	FixedIP     *string `json:"fixed_ip_address"`
	Revision    int     `json:"revision_number"`

	Associations []Association `json:"-"`
}

// Association is an update that has associated a floating IP with a port.
type Association struct {
	PortID string
	Time   time.Time
}

// AddPort adds a port whose ID is "port-" plus the server's ID.
func (c *Cloud) AddPort(server, fixedIP string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ports["port-"+server] = fixedIP
}

// AddFloatingIP adds a floating IP without association.
func (c *Cloud) AddFloatingIP(address, description string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floating = append(c.floating, &FloatingIP{ID: "id-" + address, Address: address, Description: description})
}

// FloatingIP returns the floating IP with this address.
func (c *Cloud) FloatingIP(address string) FloatingIP {
	c.mu.Lock()
	defer c.mu.Unlock()
	ip := *c.floating[slices.IndexFunc(c.floating, func(ip *FloatingIP) bool { return ip.Address == address })]
	ip.Associations = slices.Clone(ip.Associations)
	return ip
}

// IgnoreIfMatch makes the cloud behave like a cloud without the extension revision-if-match.
func (c *Cloud) IgnoreIfMatch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noIfMatch = true
}

func (c *Cloud) showExtension(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	alias := r.PathValue("alias")
	if alias != "revision-if-match" || c.noIfMatch {
		networkError(w, http.StatusNotFound, "ExtensionNotFound", "Extension with alias "+alias+" does not exist.")
		return
	}
	reply(w, http.StatusOK, map[string]any{"extension": map[string]any{"alias": alias, "name": "If-Match constraints based on revision_number", "links": []any{}}})
}

func networkError(w http.ResponseWriter, status int, kind, message string) {
	reply(w, status, map[string]any{"NeutronError": map[string]string{"type": kind, "message": message, "detail": ""}})
}

func (c *Cloud) listPorts(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	address, _ := strings.CutPrefix(r.FormValue("fixed_ips"), "ip_address=")
	found := []any{}
	for id, ip := range c.ports {
		if address == "" || ip == address {
			found = append(found, map[string]any{"id": id, "fixed_ips": []any{map[string]string{"ip_address": ip, "subnet_id": "subnet"}}})
		}
	}
	reply(w, http.StatusOK, map[string]any{"ports": found})
}

func (c *Cloud) listFloatingIPs(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := []any{}
	for _, ip := range c.floating {
		if address := r.FormValue("floating_ip_address"); address == "" || ip.Address == address {
			found = append(found, ip)
		}
	}
	reply(w, http.StatusOK, map[string]any{"floatingips": found})
}

func (c *Cloud) updateFloatingIP(w http.ResponseWriter, r *http.Request) {
	var body struct {
		FloatingIP struct {
			PortID      *string `json:"port_id"`
			FixedIP     *string `json:"fixed_ip_address"`
			Description *string `json:"description"`
		} `json:"floatingip"`
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		networkError(w, http.StatusBadRequest, "HTTPBadRequest", err.Error())
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.floating, func(ip *FloatingIP) bool { return ip.ID == r.PathValue("id") })
	if i < 0 {
		networkError(w, http.StatusNotFound, "FloatingIPNotFound", "Floating IP "+r.PathValue("id")+" could not be found")
		return
	}
	ip, update := c.floating[i], body.FloatingIP
	if match := r.Header.Get("If-Match"); match != "" && !c.noIfMatch && match != fmt.Sprintf("revision_number=%d", ip.Revision) {
		networkError(w, http.StatusPreconditionFailed, "RevisionNumberConstraintFailed", fmt.Sprintf("Constrained to %s, but current revision is %d", match, ip.Revision))
		return
	}
	if update.PortID != nil {
		fixed, ok := c.ports[*update.PortID]
		if !ok {
			networkError(w, http.StatusNotFound, "PortNotFound", "Port "+*update.PortID+" could not be found.")
			return
		}
		if slices.ContainsFunc(c.floating, func(other *FloatingIP) bool {
			return other != ip && other.PortID != nil && *other.PortID == *update.PortID
		}) {
			networkError(w, http.StatusConflict, "FloatingIPPortAlreadyAssociated", "The fixed IP already has a floating IP on the external network.")
			return
		}
		update.FixedIP = &fixed
		ip.Associations = append(ip.Associations, Association{*update.PortID, time.Now()})
	}
	ip.PortID, ip.FixedIP = update.PortID, update.FixedIP // without a port, the association ends
	if update.Description != nil {
		ip.Description = *update.Description
	}
	ip.Revision++
	reply(w, http.StatusOK, map[string]any{"floatingip": ip})
}
