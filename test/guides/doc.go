// SPDX-License-Identifier: Apache-2.0

// Package guides runs the manual's guides with real libraries and models, through the command line alone.
//
//	make test-go-guides GOTEST='-run TestTraining/lightning'
package guides
