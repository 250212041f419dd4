// SPDX-License-Identifier: Apache-2.0

// Package s3test runs an S3 server for tests: versitygw, which checks signatures and
// checksums, honours conditions, and keeps objects as files. It is a process of its own,
// which can be killed, and dies with the test.
//
// Go builds it when it is first needed, from the versions that internal/tools/s3 pins, and
// keeps it in its cache. That takes minutes, so `make test-system` does it before the tests.
package s3test
