// SPDX-License-Identifier: Apache-2.0

// Package retryafter reads how long an HTTP server asks its clients to pause.
package retryafter
