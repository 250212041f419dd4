// SPDX-License-Identifier: Apache-2.0

// Package s3store implements objstore.Store on S3 and compatible servers. Its [Client] is how all of Volley
// reaches them, and is safe for concurrent use.
//
// A call is tried up to five times, with jittered exponential backoff, and for [MaxPause] while the server
// asks for fewer requests. A try is aborted when its connection stalls, so calls to a hung server end
// and slow ones do not. An interrupted Get body resumes where it broke off, as long as
// the object is unchanged.
//
// Objects are written in one request, which S3 takes up to 5 GiB, with a CRC32C that the server checks.
// Larger ones are refused: callers split their data into blocks, and a multipart upload that meets a
// conflict has to be sent again from its first part.
//
// Credentials, and the settings that a URL lacks, come from where the AWS command line has them: the
// environment, ~/.aws, the machine's role. They need s3:GetObject, s3:PutObject, s3:DeleteObject and,
// for the bucket, s3:ListBucket: without the last, S3 reports a missing object as access denied.
package s3store
