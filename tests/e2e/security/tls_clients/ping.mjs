// SPDX-License-Identifier: Apache-2.0
// ping.mjs CA_FILE PORT: prints the reply to PING. Checks the chain, but no host name.
import { readFileSync } from "node:fs";
import { connect } from "node:tls";

const [ca, port] = process.argv.slice(2);
const socket = connect({ host: "127.0.0.1", port, ca: readFileSync(ca), checkServerIdentity() {} },
                       () => socket.write("PING\r\n"));
socket.once("data", (reply) => { console.log(`${reply}`); socket.destroy(); });
