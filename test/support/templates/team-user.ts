/** A user of the team app (examples/team), with a Chromium of their own and a line to the site that the test can cut. */
import { readFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { findBrowser, Profile } from '../browser/browser.ts';
import { type Proxy, startProxy } from '../network/proxy.ts';
import { later } from '../stores.ts';

export interface ShownTask {
  readonly title: string;
  readonly done: boolean;
  readonly assignee: string;
}

export class TeamUser {
  readonly page: Page;
  readonly line: Proxy;
  /** What the page has thrown, and what the browser has blocked. */
  readonly errors: string[] = [];
  /** The origins of its WebSockets. */
  readonly dialled = new Set<string>();

  /** Starts a browser that trusts any certificate, because a service worker needs a trusted one. */
  static async at(origin: string): Promise<TeamUser> {
    const { host, port } = new URL(origin);
    const line = await startProxy(Number(port));
    later(() => line.close());
    const profile = new Profile(findBrowser() as string);
    later(() => profile.end());
    const rule = `--host-resolver-rules=MAP ${host} ${new URL(line.url).host}`;
    const context = await profile.start([rule, '--ignore-certificate-errors', '--window-size=1200,800']);
    context.setDefaultTimeout(60_000);
    return new TeamUser(await context.newPage(), line);
  }

  private constructor(page: Page, line: Proxy) {
    this.page = page;
    this.line = line;
    page.on('pageerror', (error) => this.errors.push(error.stack ?? error.message));
    page.on('console', (message) => message.text().includes('Mixed Content') && this.errors.push(message.text()));
    page.on('websocket', (socket) => this.dialled.add(new URL(socket.url()).origin));
    page.on('dialog', (dialog) => void dialog.accept());
  }

  /** Opens `url`, and signs in on the page of oidc-provider.ts. */
  async signIn(url: string, user: string): Promise<void> {
    await this.page.goto(url);
    await this.click('Sign in');
    await this.page.locator('input[name=login]').fill(user);
    await this.click('Sign in');
  }

  click(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).click();
  }

  go(name: string | RegExp): Promise<void> {
    return this.page.getByRole('link', { name, exact: true }).click();
  }

  async enter(label: string, text: string): Promise<void> {
    await this.page.getByLabel(label).fill(text);
    await this.page.getByLabel(label).press('Enter');
  }

  sees(locator: Locator, text: string | RegExp): Promise<void> {
    return locator.filter({ hasText: text }).waitFor();
  }

  hasStatus(text: string): Promise<void> {
    return this.sees(this.page.getByRole('status'), new RegExp(`^${text}$`));
  }

  async addTask(title: string, assignee: string): Promise<void> {
    await this.enter('New task', title);
    await this.page.getByLabel(`Assignee: ${title}`).selectOption(assignee);
  }

  async attach(task: string, name: string, text: string): Promise<void> {
    await this.click(`Open: ${task}`);
    await this.page
      .getByLabel('Attach a file')
      .setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(text) });
    await this.page.getByRole('button', { name, exact: true }).waitFor();
    await this.click(`Open: ${task}`);
  }

  async download(task: string, name: string): Promise<string> {
    await this.click(`Open: ${task}`);
    const [file] = await Promise.all([this.page.waitForEvent('download'), this.click(name)]);
    await this.click(`Open: ${task}`);
    return readFileSync(await file.path(), 'utf8');
  }

  /** Adds text at the end of the note, and returns to the tasks. */
  async note(text: string): Promise<void> {
    await this.go('Note');
    await this.page.getByLabel('Team note').press('Control+End');
    await this.page.keyboard.insertText(text);
    await this.go('Tasks');
  }

  tasks(): Promise<ShownTask[]> {
    return this.page.locator('.task').evaluateAll((items) =>
      items.map((item) => ({
        title: item.querySelector('.title span')!.textContent,
        done: item.querySelector('input')!.checked,
        assignee: item.querySelector('select')!.value,
      })),
    );
  }

  /** The titles in the inbox, which must be on the screen. */
  notifications(): Promise<string[]> {
    const links = this.page.getByRole('list', { name: 'Notifications' }).getByRole('link');
    return links.evaluateAll((all) => all.map((link) => link.firstChild!.textContent!));
  }
}
