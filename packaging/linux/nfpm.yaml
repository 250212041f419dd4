# SPDX-License-Identifier: Apache-2.0
# The .deb and the .rpm of packaging/build, whose staging folder the sources are in.
name: volley
version: ${VERSION}
arch: ${GOARCH}
description: Run sweeps, maps and batch jobs on your own machines
maintainer: The Volley Authors
license: Apache-2.0
section: utils
umask: 0o022
contents:
  - {src: volley, dst: /usr/bin/volley}
  - {src: units/*.service, dst: /usr/lib/systemd/system/}
  - {src: completions/volley.bash, dst: /usr/share/bash-completion/completions/volley}
  - {src: completions/volley.fish, dst: /usr/share/fish/vendor_completions.d/volley.fish}
  - {src: completions/volley.zsh, dst: /usr/share/zsh/vendor-completions/_volley, packager: deb}
  - {src: completions/volley.zsh, dst: /usr/share/zsh/site-functions/_volley, packager: rpm}
  - {src: monitoring/*, dst: /usr/share/volley/monitoring/}
  - {src: LICENSE, dst: /usr/share/doc/volley/copyright}
  - {src: NOTICE, dst: /usr/share/doc/volley/NOTICE}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/doc/volley/THIRD_PARTY_LICENSES}
  - {dst: /etc/volley, type: dir}
scripts:
  postinstall: postinstall
overrides:
  deb: {depends: ["libc6 (>= 2.17)", passwd]}
  rpm: {depends: ["glibc >= 2.17", /usr/sbin/useradd]}
