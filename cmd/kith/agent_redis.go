package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/pflag"

	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/internal/redact"
	"github.com/kith-go/kith/internal/storage/textfile"
)

// maxPEMFile is the size limit of files with certificates and keys, in bytes.
const maxPEMFile = 4 << 20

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
	f.StringSliceVar(&o.Functions, "redis-function", nil, "with --redis, call only the functions with these `names` (default: all)")
	f.StringSliceVar(&o.Users, "redis-user", nil, "with --redis, accept only requests of users with these `names`")
	f.StringSliceVar(&o.Sources, "redis-source", nil, "with --redis, accept only requests from programs with these `names`")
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

	if o.caFile != "" {
		text, err := readPEM("--redis-ca-file", o.caFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--redis-ca-file: %s contains no PEM certificate", o.caFile)
		}
	}

	if o.certFile == "" {
		if o.keyFile != "" {
			return nil, errors.New("--redis-key-file needs --redis-cert-file")
		}
		return config, nil
	}
	if _, err := o.certificate(); err != nil {
		return nil, err
	}
	// Each connection reads the files again, so that a renewed certificate needs no restart.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return o.certificate() }
	return config, nil
}

// certificate reads the client certificate and its key.
func (o redisTLS) certificate() (*tls.Certificate, error) {
	chain, err := readPEM("--redis-cert-file", o.certFile)
	if err != nil {
		return nil, err
	}
	key := chain
	if o.keyFile != "" {
		if key, err = readPEM("--redis-key-file", o.keyFile); err != nil {
			return nil, err
		}
	}

	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("--redis-cert-file and --redis-key-file must be a certificate and its key, in PEM and not encrypted: %w", err)
	}
	return &pair, nil
}

// readPEM reads the file that a flag names. The error hides a value that may be the key itself.
func readPEM(flag, path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, maxPEMFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %s", flag, redact.Replace(err.Error(), path, redact.SecretPath(path)))
	}
	return text, nil
}

// redisProblems returns the problems of the gateway, if there is one.
func redisProblems(g *redis.Gateway) []string {
	if g == nil {
		return nil
	}
	return g.Problems()
}
