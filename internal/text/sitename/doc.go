// SPDX-License-Identifier: Apache-2.0

// Package sitename names the site of a URL, which is the key under which a crawl paces its pages. Workers ask for
// permits by that name, and the coordinator lets records take turns by it, so both must agree.
package sitename
