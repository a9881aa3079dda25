// Package kithcertmagic stores the certificates and ACME accounts of certmagic in a kith cluster.
// All replicas of a program share them, encrypted, and only one orders each certificate.
//
//	keyring, err := kv.NewKeyring(secret)
//	...
//	storage, err := kithcertmagic.New(node, keyring)
//	...
//	certmagic.Default.Storage = storage
//
// Set Email and Agreed of certmagic.DefaultACME first. Serve the HTTPChallengeHandler on every
// replica, because any replica may get the challenge for another replica's order.
//
// The secret is 32 random bytes, the same on all replicas. Keep it outside the cluster and its
// backups. It encrypts the values under "certmagic/", but not their names, which contain domains
// and e-mail addresses. docs/keys.md in kith's repository says how to change the secret.
//
// # Faults
//
//   - If a replica fails while it orders, the next replica orders. If the failed replica returns,
//     its late writes and its ManageSync fail with [ErrLockLost].
//   - Without a majority, a replica reads certificates from its local copy after a second. New
//     orders wait for the majority.
//   - A replica with another secret fails with kv.ErrUnknownEncryptionKey, and orders nothing.
//   - If a replica keeps failing to order, run "kith revoke lock certmagic/issue_cert_DOMAIN".
//   - If a replica crashes between storing a key and its certificate, starting replicas cannot load
//     the pair until a running replica renews the certificate.
package kithcertmagic
