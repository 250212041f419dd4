// SPDX-License-Identifier: Apache-2.0

// Package console serves Volley's web pages.
package console
