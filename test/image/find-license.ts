import assert from 'node:assert/strict';

/** Returns the license text that a notices file has for the component whose line starts with `component`. */
export function findLicense(notices: string, component: string): string {
  for (const section of notices.split(/^={80}$/m)) {
    const [heading = '', ...text] = section.split(/^-{80}$/m);
    if (heading.includes(`\n${component}`) && text.join('').length > 200) return text.join('');
  }
  return assert.fail(`the notices have no license text for ${component}`);
}
