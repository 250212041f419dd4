// SPDX-License-Identifier: Apache-2.0

// Leads fetch and the modules http and https through the worker's proxy. Node has NODE_USE_ENV_PROXY for that, but
// only from 22.21 on, and not for the agents that libraries make themselves.
"use strict";

const http = require("http");
const https = require("https");
const net = require("net");
const tls = require("tls");

const address = process.env.VOLLEY_LIMIT_PROXY;
const proxy = address && address === process.env.https_proxy ? new URL(address) : null;
const directHosts = (process.env.no_proxy || "").split(",").map((entry) => entry.replace(/^[*.]+/, ""));

function isDirect(host, port) {
  const isProxy = `${host}:${port}` === proxy.host; // the library heeds the variables itself
  return isProxy || directHosts.some((entry) => `.${host}`.endsWith(`.${entry}`) || entry === `${host}:${port}`);
}

// Node 26 refuses a socket with unread bytes, even if they are those of its handshake.
function awaitHandshake(socket, done) {
  if (!socket.encrypted) return done(null, socket);
  socket.once("error", done).once("secureConnect", () => done(null, socket.off("error", done)));
}

// Calls done(error, socket), with the socket that wrap makes of the tunnel.
function openTunnel(host, port, wrap, done) {
  const path = net.isIPv6(host) ? `[${host}]:${port}` : `${host}:${port}`;
  const login = Buffer.from(`${proxy.username}:${proxy.password}`).toString("base64");
  const headers = { host: path, "proxy-authorization": `Basic ${login}` };
  const request = http.request({ method: "CONNECT", path, headers, createConnection: () => net.connect(proxy.port, proxy.hostname) });
  request.once("error", done);
  request.once("connect", (response, socket) => {
    if (response.statusCode === 200) return awaitHandshake(wrap(socket.setNoDelay()), done);
    socket.destroy();
    done(new Error(`volley: no connection to ${path}: ${response.statusMessage}`));
  });
  request.end();
}

function redirectAgents(Agent, isSecure) {
  const connect = Agent.prototype.createConnection;
  Agent.prototype.createConnection = function (options, done) {
    const hasOwnWay = options.socketPath || options.socket || this.options.proxyEnv;
    if (hasOwnWay || typeof done !== "function" || isDirect(options.host, options.port)) return connect.apply(this, arguments);
    openTunnel(options.host, options.port, (socket) => (isSecure ? tls.connect({ ...options, socket }) : socket), done);
  };
}

function connectForFetch({ hostname, port: givenPort, protocol }, done) {
  const isSecure = protocol === "https:";
  const host = hostname.replace(/^\[|\]$/g, "");
  const port = givenPort || (isSecure ? 443 : 80);
  const wrap = (socket) => (isSecure ? tls.connect({ socket, host, servername: net.isIP(host) ? undefined : host }) : socket);
  if (!isDirect(host, port)) return openTunnel(host, port, wrap, done);
  const socket = net.connect(port, host, () => done(null, wrap(socket.off("error", done)))).once("error", done);
}

// Node does not export the class of the dispatcher of fetch, but makes one when Headers is first used.
function redirectFetch() {
  new Headers();
  const keys = ["2", "1"].map((version) => Symbol.for(`undici.globalDispatcher.${version}`)).filter((key) => globalThis[key]);
  for (const key of keys) {
    const Dispatcher = globalThis[key].constructor;
    if (Dispatcher.name === "Agent") globalThis[key] = new Dispatcher({ connect: connectForFetch });
  }
}

if (proxy) {
  redirectAgents(http.Agent, false);
  redirectAgents(https.Agent, true);
  if (typeof fetch === "function") redirectFetch();
}
