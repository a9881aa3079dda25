package redis

import (
	"context"
	"fmt"
	"net/url"
	"reflect"

	goredis "github.com/redis/go-redis/v9"
)

// The program chooses the version of go-redis, and old versions reject the options in this file. A
// URL must be valid with each version.

// tuningOptions are the options without which a gateway gives the same results.
var tuningOptions = []string{
	"conn_max_lifetime_jitter", "conn_max_lifetime_reap_interval", "context_timeout_enabled",
	"dialer_retries", "dialer_retry_timeout", "disable_identity", "identity_suffix",
	"max_concurrent_dials", "pipeline_min_idle_conns", "pipeline_pool_size",
	"pipeline_read_buffer_size", "pipeline_write_buffer_size", "read_buffer_size",
	"route_by_latency_tolerance", "write_buffer_size",
}

// takeOptions removes from query the options that kith applies itself, and the tuning options that
// this version of go-redis does not know.
func (t *target) takeOptions(query url.Values) error {
	switches := map[string]*bool{"auth_empty_password": &t.emptyPassword}
	if query.Has("master_name") {
		switches["sentinel_auth_empty_password"] = &t.emptySentinelPassword
		switches["skip_verify"] = &t.skipVerify
	}
	for name, on := range switches {
		for _, value := range query[name] {
			*on = value == "true" || value == "1"
			if !*on && value != "false" && value != "0" && value != "" {
				return fmt.Errorf("the option %s must be true or false", name)
			}
		}
		query.Del(name)
	}

	for _, name := range tuningOptions {
		_, err := goredis.ParseURL("redis://?" + name)
		if query.Has("master_name") {
			_, err = goredis.ParseFailoverURL("redis://?" + name)
		}
		if err != nil {
			query.Del(name)
		}
	}
	return nil
}

// copyNewerPoolOptions copies the options of the pool that only newer versions of go-redis have.
func copyNewerPoolOptions(to *goredis.Options, from *goredis.FailoverOptions) {
	for _, name := range []string{"ConnMaxLifetimeJitter", "MaxConcurrentDials"} {
		field, value := reflect.ValueOf(to).Elem().FieldByName(name), reflect.ValueOf(from).Elem().FieldByName(name)
		if field.IsValid() && value.IsValid() {
			field.Set(value)
		}
	}
}

// authWithEmptyPassword makes a client authenticate if o has a user without a password. By itself,
// go-redis would remain the default user.
func authWithEmptyPassword(o *goredis.Options) {
	if o.Username == "" || o.Password != "" {
		return
	}

	// go-redis would set these before OnConnect, when the server still refuses them.
	user, database, name := o.Username, o.DB, o.ClientName
	o.DB, o.ClientName = 0, ""

	o.OnConnect = func(ctx context.Context, conn *goredis.Conn) error {
		_, err := conn.Pipelined(ctx, func(p goredis.Pipeliner) error {
			p.AuthACL(ctx, user, "")
			if database != 0 {
				p.Select(ctx, database)
			}
			if name != "" {
				p.ClientSetName(ctx, name)
			}
			return nil
		})
		return err
	}
}
