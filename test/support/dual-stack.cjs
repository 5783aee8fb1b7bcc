// Preload it with --require to simulate a machine without a route for IPv6. `localhost` is then a
// distant host with an address of each family, and `ipv6.localhost` has two addresses of IPv6.
const dns = require("node:dns");
const { ENETUNREACH } = require("node:os").constants.errno;

const HANDSHAKE_MS = 400;
const v6 = (address) => ({ address, family: 6 });
const hosts = {
  localhost: [{ address: "127.0.0.1", family: 4 }, v6("::1")],
  "ipv6.localhost": [v6("::1"), v6("::ffff:127.0.0.1")],
};
dns.lookup = (host, _options, callback) => setImmediate(callback, null, hosts[host]);

const { prototype } = process.binding("tcp_wrap").TCP;
const { connect } = prototype;
prototype.connect6 = () => -ENETUNREACH;
// Only the order of two timers decides the result: this one, and Node's for the attempt. Node
// clears `oncomplete` when it abandons the attempt.
prototype.connect = function (request, address, port) {
  const complete = request.oncomplete;
  request.oncomplete = () => {};
  setTimeout(() => request.oncomplete && complete(0, this, request, true, true), HANDSHAKE_MS);
  return connect.call(this, request, address, port);
};
