// SPDX-License-Identifier: Apache-2.0

//test:system
//test:norace

package soak

import _ "github.com/volley-batch/volley/internal/testing/envtest"
