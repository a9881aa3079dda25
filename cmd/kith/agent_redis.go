package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/internal/base/flagvalue"
	"github.com/kith-go/kith/internal/net/certfile"
)

// redisOptions are the flags for the gateway to Redis.
type redisOptions struct {
	gateway redis.Options
	tls     redisTLS
}

// redisTLS are the flags for TLS to Redis.
type redisTLS struct{ caFile, certFile, keyFile, serverName string }

// redisFlags adds the flags for the gateway to Redis.
func redisFlags(f *pflag.FlagSet, all *redisOptions) {
	o := &all.gateway
	f.StringVar(&o.URL, "redis", "", "call functions for clients of this Redis server, redis://:PASSWORD@HOST:PORT/DATABASE, or of a Sentinel's with ?master_name=NAME (`URL`, default $KITH_REDIS_URL)")
	f.Var(flagvalue.AllowList(&o.Functions), "redis-function", "with --redis, call only the functions with these `names` (default: all)")
	f.Var(flagvalue.AllowList(&o.Users), "redis-user", "with --redis, accept only requests of users with these `names`")
	f.Var(flagvalue.AllowList(&o.Sources), "redis-source", "with --redis, accept only requests from programs with these `names`")
	timeFlag(f, &o.Timeout, "redis-timeout", "with --redis, the `time` that a function may take (default 5s)")

	f.StringVar(&all.tls.caFile, "redis-ca-file", "", "with rediss://, a PEM `file` with the CAs to trust (default: those of the system)")
	f.StringVar(&all.tls.certFile, "redis-cert-file", "", "with rediss://, a PEM `file` with the client certificate")
	f.StringVar(&all.tls.keyFile, "redis-key-file", "", "a PEM `file` with the key of --redis-cert-file (default: the same file)")
	f.StringVar(&all.tls.serverName, "redis-server-name", "", "with rediss://, the `name` in the certificates of the servers (default: their hosts)")
}

// newRedisGateway returns nil if there is no URL.
func (a *app) newRedisGateway(flags redisOptions, log *slog.Logger) (*redis.Gateway, error) {
	o := flags.gateway
	if o.URL = cmp.Or(o.URL, a.getenv("KITH_REDIS_URL")); o.URL == "" {
		if flags.tls != (redisTLS{}) {
			return nil, usageError(errors.New("the flags for TLS to Redis need --redis or $KITH_REDIS_URL"))
		}
		return nil, nil
	}

	var err error
	if o.TLS, err = flags.tls.config(); err != nil {
		return nil, usageError(err)
	}

	o.Logger = log
	g, err := redis.New(o)
	if err != nil {
		return nil, usageError(err)
	}
	redis.SetClientLogger(log)
	return g, nil
}

// config returns nil if no flag is set.
func (o redisTLS) config() (*tls.Config, error) {
	if o == (redisTLS{}) {
		return nil, nil
	}
	config := &tls.Config{ServerName: o.serverName}

	files := new(certfile.Reader)
	if o.caFile != "" {
		roots, err := files.Roots(o.caFile)
		if err != nil {
			return nil, fmt.Errorf("--redis-ca-file: %w", err)
		}
		config.RootCAs = roots
	}

	if o.certFile == "" {
		if o.keyFile != "" {
			return nil, errors.New("--redis-key-file needs --redis-cert-file")
		}
		return config, nil
	}
	if _, err := o.certificate(files); err != nil {
		return nil, err
	}
	// Each connection reads the files again, so that a renewed certificate needs no restart.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return o.certificate(files) }
	return config, nil
}

// certificate reads the client certificate and its key.
func (o redisTLS) certificate(files *certfile.Reader) (*tls.Certificate, error) {
	pair, err := files.Pair(o.certFile, o.keyFile)
	if _, ok := errors.AsType[*certfile.KeyError](err); ok {
		return nil, fmt.Errorf("--redis-key-file: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("--redis-cert-file: %w", err)
	}
	return pair, nil
}
