// SPDX-License-Identifier: Apache-2.0

// Package limit is the worker's side of cluster-wide limits: it requests permits from the coordinator,
// holds them, and hands them to tasks.
//
//	c := limit.New(notify)         // on notify, send what c.NextRequest returns
//	p, err := c.Take(ctx, request) // blocks until a permit can be used now
//	if err = p.Use(); err == nil { // right before the call
//		call()
//	}
//	p.Release()
//
// # Time
//
// A permit is valid for some milliseconds, by the coordinator's clock. The client maps that clock to its
// own from round trips: the error is at most half of the round trip, plus 200 ppm of the time since. The
// most exact round trip with the current coordinator counts. Each permit states the largest error that it
// tolerates; while the error may be larger, no permit is used and the client asks for the clock again. So
// a client that is cut off stops by itself, and never uses a permit that others may have. The wall clock
// is not used. Our own clock keeps running while the machine is suspended (see package clock), so permits
// from before a suspend have expired after it.
//
// Use makes the final check, so nothing should come between it and the call. A caller with something to
// prepare calls Reserve, which returns early, and then Wait. Timers fire up to a millisecond late, more
// on a busy machine, so a permit should be valid for at least three.
//
// # Messages
//
// NextRequest has a message at once when permits are wanted or a slot was released, but at most every 2
// ms; every 0.8 s while permits are wanted or slots are held; and otherwise none. When equal requests
// arrive more than 20 times a second, permits for the next 100 ms are prefetched, and refunded if they
// expire unused. Taking a prefetched permit takes microseconds.
//
// # Slots
//
// Permits of limits with a concurrency hold a slot until Release, which must be called. Each message
// renews the slots. A slot that was not renewed for nine tenths of its TTL is lost: Lost is closed, and
// the work under it must stop within the last tenth.
//
// # Timeouts
//
// A running task takes all permits through its Requester, whose Waits pauses the clock of its timeout meanwhile.
// With the Pauses that the coordinator announces, Waits also tells whether the task waits for one.
//
// # Real URLs
//
// With an Interception, the forward proxy of a task answers a CONNECT to one of the job's hosts itself, with a certificate
// of the job's Authority, and gives each request inside to a route. It connects to the server only when a request has its
// permit, so a server that is down or not trusted shows as a status, and not as a failed handshake.
//
// # Retry times
//
// When an API refuses a request, the length of the pause is read from Retry-After,
// retry-after-ms, pairs of …ratelimit…remaining and …reset headers, RateLimit, Google's
// retryDelay and Shopify's throttleStatus: as seconds, durations, dates, or Unix time in
// seconds or milliseconds. Implausible values, such as more than a month, are ignored.
// GitHub's secondary limit lasts a minute if the response does not say.
//
// For a limit with a target, each response moves the spacing of requests a little towards
// its latency divided by the target. Errors, which are often quick, never shorten it.
//
// # Forwarding
//
// Names of headers are canonicalised in both directions, and their order is not kept. A body above 32 MiB is not held in
// memory, so it has no estimate and is sent only once. Behind a base URL, a JSON object or an XML document is passed on
// only when it is complete, since its links to the next page are rewritten (links.go). A base URL outlasts a restart of
// the worker, but the cookies of a crawl prefix do not (cookies.go). The words of a refusal are shown only to those who
// may read the logs of the refused job.
//
// A request keeps its estimate if no response comes, and gets nothing back if its stream is cut off, since the server may
// have done the work. A background response only acknowledges its request, so it counts with its estimate. A call that only
// counts tokens, or fetches an earlier answer, uses no tokens. The dimension "cost" rounds each request up to a millionth.
//
// # Signed requests
//
// A request that lists its signed headers, as with AWS's SigV4, is handled like any other. Right before each try those
// headers and the escapes of its path are put back (signature.go), so the key of its kept answer does not depend on them.
// If its answer then comes compressed, it is decompressed at once, for the meter, the cache and the client alike. A
// signed header of the connection, which HTTP/2 lacks, costs a connection for each request. A signature that is made
// for a base URL or a crawl prefix cannot hold, since it covers the proxy's own address. Nor is one renewed that expires
// while its request waits for a permit.
//
// # Crawls
//
// The rules of robots.txt are matched against the request's user agent, so a program that sets its own may get other rules.
// Each worker caches the file, and `volley limit resume` does not shorten that time.
//
// # Postponed records
//
// A task of a map is postponed before it starts if all URLs of its record belong to paused sites. One that meets the
// pause while it runs is killed, and [BlockedPages] learns from it which column the program fetches and which URL
// redirects to the site. Each such redirect takes one attempt. A shard with a single result, or whose program builds URLs
// that are not in its records, is postponed as a whole.
//
// A task waits in place instead if it belongs to an array or a sweep, has a checkpoint, would lose more than 30 s of work,
// has sent a POST since its last row, or has had 8 attempts plus one for each postponed record (StopForPause in package
// executor). With onError: skip the worker counts a record's retries, so an attempt that was postponed on another worker,
// or before a restart, counts as one of them. The [Downloader] always waits in place.
package limit
