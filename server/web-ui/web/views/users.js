// Users, their roles, and what each role may do.

import { END, keyRange, prefixRange } from "../api/ranges.js";
import { h } from "../dom/element.js";
import { follow } from "../dom/live.js";
import { printable } from "../formats/bytes.js";
import { accountsSource, MAX_ACCOUNTS } from "../model/users.js";
import { heading } from "../widgets/controls.js";
import { childHref, keyLink } from "../widgets/links.js";
import { badge, empty, loaded, notice } from "../widgets/notice.js";
import { table } from "../widgets/table.js";

/** @import { Range } from "../api/ranges.js" */
/** @import { Access, Role } from "../model/access.js" */
/** @import { Accounts } from "../model/users.js" */

/** @param {Access} access */
export function usersView({ user }) {
  return [
    heading("Users and roles", "Who may read and write which keys."),
    loaded(follow("users", accountsSource(user)), (accounts) => [
      !accounts.isEnabled && notice("neutral", "Authentication is off, so every client may read and write all keys."),
      accounts.revision === undefined && notice("neutral", "Only a user with the role root sees all users and roles."),
      accounts.users.length + accounts.roles.length > 0
        ? [users(accounts, user), roles(accounts)]
        : accounts.revision !== undefined &&
          empty("user", "There are no users", "Authentication needs the user root first.", "keystead user add root"),
      accounts.isTruncated && h("p.footnote", `At most ${MAX_ACCOUNTS} users and as many roles are shown.`),
    ]),
  ];
}

/**
 * @param {Accounts} accounts
 * @param {string | undefined} self
 */
function users(accounts, self) {
  return h(
    "section.card.accounts",
    h("header", h("h2", "Users")),
    table("Users", accounts.users, ({ name }) => name, [
      { title: "User", cell: ({ name }) => [h("strong.name", name), name === self && [" ", badge("accent", "You")]] },
      { title: "Roles", cell: ({ roles }) => names(roles) },
    ]),
  );
}

/** @param {Accounts} accounts */
function roles(accounts) {
  const holders = (/** @type {Role} */ role) => accounts.users.filter((user) => user.roles.includes(role.name));
  return h(
    "section.card.accounts",
    h("header", h("h2", "Roles")),
    table("Roles", accounts.roles, ({ name }) => name, [
      { title: "Role", cell: ({ name }) => h("strong.name", name) },
      { title: "Permissions", cell: permissions },
      { title: "Users", cell: (role) => names(holders(role).map(({ name }) => name)) },
    ]),
  );
}

/** @param {string[]} all */
function names(all) {
  return all.length > 0 ? all.join(", ") : h("span.muted", "None");
}

/** @param {Role} role */
function permissions(role) {
  const items = role.permissions.map(({ range, reads, writes }) =>
    h(
      "li",
      badge(writes ? "accent" : "neutral", reads && writes ? "Read and write" : reads ? "Read" : "Write"),
      " ",
      keysOf(range),
    ),
  );
  return items.length > 0 ? h("ul", items) : names([]);
}

/** @param {Range} range */
function keysOf({ start, end }) {
  if (start === "" && end === END) return "all keys";
  if (end === keyRange(start).end) return ["the key ", keyLink(start)];
  if (end === prefixRange(start).end) {
    return ["the prefix ", h("a.name", { href: childHref({ path: start, isDirectory: true }) }, printable(start))];
  }
  return ["from ", h("code", printable(start)), end !== END && [" to before ", h("code", printable(end))]];
}
