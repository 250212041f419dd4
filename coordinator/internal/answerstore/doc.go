// SPDX-License-Identifier: Apache-2.0

// Package answerstore keeps the answers of the servers behind limits, and decides which caller gets which.
//
// Each answer is an object in the store of package workerstore, and nothing is in the journal:
//
//	answers/CLUSTER/LIMIT/USER/XX/REQUEST.N
//
// USER and REQUEST are digests. N counts the answers to one request from 0, without gaps, so they are found without a
// listing. The content is sealed by the worker, see worker/internal/answers.
//
// # Who gets an answer
//
// No two results of a job may rest on one answer, or a job that samples a model would get copies. So an object names
// the callers that have got it, and is written again for each. The rules are in claim.go. A GET has one answer, which
// all callers get, apart from the lists of an incremental crawl (crawl_lists.go).
//
// # Answers that a program cannot use
//
// A worker notes in an answer which records have failed after it. In a job with renews_answers, such a record gets none
// when it runs again, and the one that it buys takes the place (renewal.go). That holds for a retry, a rerun, and a later
// job that reuses the results of the others. A changed program reuses none, so it first gets the old answer. Nothing is
// renewed until some record has succeeded, since a parser that fails on all would pay for each again. Until then, a few
// retries wait behind untried tasks (first_success.go in package state), also if sites take turns. A record that still
// uses up its attempts before any other has ended gets its new answer in the next run.
//
// # Writes
//
// A URL that a task has written to has a random version, which all users of the limit share:
//
//	answers/CLUSTER/LIMIT/written/XX/URL.url
//
// A page is stored with the version that its URL had before the server was asked, and is returned only while the URL
// still has it. So a write also expires a page that was under way, whatever its headers and credential, and no clocks
// are compared.
//
// # Bound
//
// Answers were paid for, so none is deleted to make room: above a user's bound, new ones are refused. The sizes are
// summed up in the background at a leader's first put, and the bound holds from then on.
package answerstore
