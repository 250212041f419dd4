// SPDX-License-Identifier: Apache-2.0

// Package pki is the certificate authority of a cluster, and everything that
// is done with its certificates: identities, keys on disk, TLS configurations,
// renewal and join tokens.
//
// # Identities
//
// Every member of a cluster is named by one URI in a certificate signed by the cluster's own CA:
//
//	spiffe://<cluster id>/<role>/<name>[?pool=<pool>]
//
// The format is SPIFFE's, so that another issuer could replace the CA. Only the public key of a
// certificate request (CSR) is used. The identity comes from the token or certificate that authorizes
// the request; otherwise anyone who may join could claim any identity.
//
// A client verifies a coordinator by the CA and by its role, not by the name of
// its host: coordinators move, and a certificate for a host name would have to
// be made again. A worker's certificate is for clients only; shown by a server
// it is refused.
//
// # Trust before the first certificate
//
// A join token carries the fingerprint of the CA, so the first connection is
// already one to the right cluster: PinnedTLS refuses every other with
// ErrWrongCluster. The secret of the token is never sent to somebody else.
//
// # On disk
//
// One directory, mode 0700, for each identity:
//
//	identity.pem   private key and certificate, mode 0600
//	ca.pem         the certificates that are trusted
//	authority.pem  key and certificate of the CA, mode 0600; coordinators only
//
// Key and certificate share one file, so that they are replaced together. Files are replaced atomically
// and synced: the effects of CreateCA, ImportCA and Write survive a power cut. A private file that
// others may read is refused.
//
// Private keys are made where they are used and never sent, except for the key of the CA, which a new
// coordinator is given when it joins.
//
// # Time
//
// Certificates begin Backdate before they are made: clocks of machines in a
// cluster differ. Revocation compares the time of issue, see Identity.Issued.
// A Renewer looks at the wall clock at least every ten minutes, because a
// timer stands still while a machine is suspended.
//
// TLS never accepts an expired certificate. A worker renews one over a connection without a certificate, and
// proves with [SignRenewal] that it has the key.
//
// TLS is 1.3 only, without session tickets: a resumed session would carry an
// identity that was verified against yesterday's CA.
//
// Nothing here blocks on the network but Renewer.Run, which calls what it was
// given. A Dir and the configurations made of it are safe for concurrent use.
package pki
