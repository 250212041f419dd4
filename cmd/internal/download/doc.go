// SPDX-License-Identifier: Apache-2.0

// Package download copies the outputs of a job from the coordinator to folders or to S3.
//
// Each file is written whole or not at all, and one that already has the right content is left alone. So a
// download that was interrupted continues when it is repeated. Files below 1 MiB are not synced, so after a power cut
// one may be empty until then.
//
// From a coordinator on this machine, files are copied straight from its store, and verified by their checksums (see
// package blobsum). Otherwise they come through the API, and are verified by their SHA-256.
//
// [Deliver] is for a job with outputs.written. It finds the job's project and chooses the files for package delivery.
package download
