import { open } from 'hearsay';

export const openStore = () => open({ name: 'todo', appVersion: 1, join: [location.origin] });

// `open` redeems an invitation. A link that is pasted into an open tab changes only the fragment, so the page must load again.
addEventListener('hashchange', () => location.hash.includes('invite=') && location.reload());
