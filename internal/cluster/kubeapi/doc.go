// SPDX-License-Identifier: Apache-2.0

// Package kubeapi calls the REST API of Kubernetes with the credentials that kubectl would use, or with the service
// account of this pod. It stands in for client-go, which would add 38 MB to the program.
//
// Files are read again every minute, since tokens rotate; an exec plugin runs again when its credential expires.
// Both happen at once after a 401. A client keeps the context and the namespace that it found first.
package kubeapi
