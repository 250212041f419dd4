// SPDX-License-Identifier: Apache-2.0

// Package imdsfake behaves like the instance metadata service of EC2, version 2, for
// tests in one process.
//
//	fake := imdsfake.New()
//	srv := httptest.NewServer(fake)
//	fake.Interrupt(time.Now().Add(2 * time.Minute))
//
// A document is there once it is set, and 404 before. Without a token that has not
// expired, every answer is 401. All methods may be called at any time, from any
// goroutine; what they change holds for requests that come later.
package imdsfake
