// Package kithscs keeps the sessions of github.com/alexedwards/scs in a kith cluster, so that a
// sign-in and a sign-out apply on all replicas of a program:
//
//	keyring, err := kv.NewKeyring(secret) // 32 random bytes, the same on all replicas
//	...
//	sessions := scs.New()
//	sessions.Store, err = kithscs.New(node, keyring)
//	...
//	http.ListenAndServe(":8080", sessions.LoadAndSave(mux))
//
// Put nothing into a session before the sign-in: each session uses memory on every node, and the
// cluster's quota, until it ends. With IdleTimeout, each request of a session is a write, unless you
// set [TouchAfter].
//
// Leave HashTokenInStore off. The store hashes tokens itself. With that setting, scs hashes them
// twice during Iterate, and Destroy deletes nothing there.
//
// Without a majority, a request with a session cookie fails after the [Timeout]. scs then answers
// 500; set its ErrorFunc to answer 503. Keep pages that need no session outside LoadAndSave.
//
// In tests, call scs.New outside kithtest.Virtual: it starts a goroutine that never ends.
//
// # Secrets
//
// A key is named after a hash of the token, and its value is encrypted. So listings, errors, logs
// and backups reveal neither tokens nor the content of sessions.
//
// To rotate the keyring without losing a session, finish each step on all replicas before the next:
//
//  1. Deploy kv.NewKeyring(old, next).
//  2. Deploy kv.NewKeyring(next, old).
//  3. Call node.KV().Reencrypt(ctx, kithscs.DefaultPrefix, keyring) on one replica.
//  4. Deploy kv.NewKeyring(next).
//
// If an encryption key is lost or has leaked, deploy a new one in its place, and then delete all
// sessions with node.KV().DeletePrefix(ctx, kithscs.DefaultPrefix).
//
// A replica that lacks the encryption key of a session treats the session as absent, and logs a
// warning. Its user is signed out, and can sign in again. The session stays stored until it expires
// or you delete it, even after a sign-out on that replica. Until then Iterate fails, and the
// session becomes valid again if its encryption key is restored.
//
// # Sign-out
//
// A request loads its session only once, and the SessionManager's Load returns that copy. So a long
// request, such as an event stream, must ask the store to learn of a sign-out:
//
//	_, signedIn, err := sessions.Store.Find(sessions.Token(ctx))
//
// A deleted token stays dead for an hour, so a slower request cannot save the session again. A
// session can still return:
//
//   - through a request that lasts longer than that hour;
//   - under a new token, if a concurrent request calls RenewToken;
//   - through a concurrent request, if the session had expired before the sign-out;
//   - when you restore a backup from before the sign-out.
//
// # Concurrent requests
//
// scs saves the whole session as a request has loaded it, and with IdleTimeout it saves even a
// session that the request has only read. Two limits follow:
//
//   - A slow request can undo another request's change, as with any store of scs.
//   - A slow request that overlaps RenewToken sends the old token to the browser again. That token
//     is deleted, so the user is signed out.
package kithscs
