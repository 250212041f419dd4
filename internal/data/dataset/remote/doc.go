// SPDX-License-Identifier: Apache-2.0

// Package remote lists and reads the data of maps in S3 and compatible servers, and writes objects for
// package destination.
//
// Credentials, region and endpoint come from where the AWS command line has them: the environment,
// ~/.aws, the machine's role. Without any, or if they are denied a map's data, requests are not signed,
// which is enough for a public bucket.
// A URL names only a bucket and a key, so nothing in a job can send a request that is signed with this
// process's credentials to another server. A job brings an endpoint only together with credentials of
// its own: see [ExportCredentials] and [NewClient].
//
// Such a client keeps the credentials of the submit until they are refused, and then takes the newest that the job's
// owner has sent from a [Login]. If they have expired, its requests wait half a minute for those (renewals.go).
//
// A map's object is read only if it still has the ETag that it was listed with. So a task never gets other
// data than its record stands for, and to have a worker read an object one must know its ETag.
//
// A listing of more than a few pages is split into ranges of keys, which are listed side by side (listRanges in
// range_lister.go). A server that shows another order of keys is listed page by page.
//
// Once the SDK has got a whole object from a bucket, later ones are requested without its middleware,
// to save CPU time. Any answer but the expected one is asked for again through
// the SDK.
//
// Calls block on the network, with the retries and timeouts of package s3store; downloads also wait for a
// server that has worked and is away (see outage). Everything is safe for concurrent use.
package remote
