// Appends to the list $CLIENT through the manual's file of that name. See application.py for the output.
const name = process.env.CLIENT;
const { client } = await import(`./${name}.mjs`);
const push = (client.rPush ?? client.rpush).bind(client);
let number = 0;
// Requests overlap, as in a web server: each one restarts an idle timeout, which then does not detect a dead host.
setInterval(() => {
  const item = `item-${number++}`;
  push(name, item).then(() => console.log("written", item, Date.now() / 1000), console.error);
}, 200);
