package kithcertmagic_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/caddyserver/certmagic"

	"github.com/kith-go/kith"
	kithcertmagic "github.com/kith-go/kith/contrib/certmagic"
	"github.com/kith-go/kith/kv"
)

// serve shows how a program uses the storage. The replicas of TestPebble run it.
func serve(ctx context.Context, node *kith.Node, secret []byte, port80, port443 net.Listener, site http.Handler) error {
	keyring, err := kv.NewKeyring(secret) // 32 random bytes, the same on all replicas
	if err != nil {
		return err
	}
	certmagic.Default.Storage, err = kithcertmagic.New(node, keyring)
	if err != nil {
		return err
	}

	magic := certmagic.NewDefault()
	acme := certmagic.NewACMEIssuer(magic, certmagic.DefaultACME)
	go http.Serve(port80, acme.HTTPChallengeHandler(site)) // also for the orders of other replicas

	if err := magic.ManageSync(ctx, []string{"www.example.test"}); err != nil {
		return err
	}
	config := magic.TLSConfig()
	config.NextProtos = append([]string{"h2", "http/1.1"}, config.NextProtos...)
	return http.Serve(tls.NewListener(port443, config), site)
}
